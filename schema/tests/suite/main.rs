//! Validation, its limits, and inference. The tests of nodes cover queries.

#![allow(clippy::unwrap_used, reason = "tests")]

mod aliases;
mod dialects;
mod inference;
mod limits;
mod renames;
mod strict;
mod validation;

use tidemark_schema::{Schemas, Verdict, declared_form};

fn compiled(all: &[&str]) -> Result<Schemas, String> {
    let mut schemas = Schemas::default();
    for text in all {
        declared_form(text).and_then(|text| schemas.add("T", &text, true)).map_err(|why| why.to_string())?;
    }
    Ok(schemas)
}

/// Empty if the data fits.
fn misfit(schemas: &[&str], data: &str) -> String {
    match compiled(schemas).unwrap().validate("T", "", data.as_bytes()) {
        Verdict::Fits => String::new(),
        Verdict::Misfit(why) => why,
        Verdict::Undeclared => unreachable!(),
    }
}
