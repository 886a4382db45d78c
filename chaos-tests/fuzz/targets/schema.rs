//! A schema, the data of an event, a name and a value, each on a line.

#![no_main]

use tidemark_schema::{Inference, Schemas, Verdict, canonical, declared_form, warnings};
use tidemark_state_machine::query::{Criterion, Operator, Query, Tag};

libfuzzer_sys::fuzz_target!(|text: &str| {
    let mut lines = text.lines();
    let [schema, data, key, value] = [(); 4].map(|()| lines.next().unwrap_or_default());
    let (mut schemas, mut inference) = (Schemas::default(), Inference::default());
    if let Ok(schema) = declared_form(schema) {
        assert_eq!(canonical(&schema).as_ref(), Ok(&schema));
        if schemas.add("Declared", &schema, true).is_ok() {
            warnings(&schema, true);
            let mut strict = Schemas::strict();
            for text in ["{}", &schema] {
                strict.add("Declared", text, true).expect("it is valid");
            }
            strict.validate("Declared", "", data.as_bytes());
            let tags = vec![Tag { key: key.to_owned(), operator: Operator::Eq, value: value.to_owned() }];
            let query = Query { criteria: vec![Criterion { tags }] }.by_name();
            schemas.slip([&query].into_iter());
            schemas.lacking_names(&query);
        }
    }
    if inference.add("", data.as_bytes(), [].into_iter(), false) {
        schemas.add("Inferred", &inference.schema().to_string(), true).expect("it is valid");
        assert_eq!(schemas.validate("Inferred", "", data.as_bytes()), Verdict::Fits);
    }
});
