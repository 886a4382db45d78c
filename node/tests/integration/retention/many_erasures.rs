//! One erasure for many people.

use serde_json::json;

use super::*;

const EACH: &str = "erase shop --each customer --values-from customers.csv --fields email";

impl Operator {
    /// Creates the boundary `shop`, in which the customers `c-0` and so on each have `emails` addresses.
    async fn register(&self, customers: usize, emails: usize) {
        let line = |customer| {
            let email = Vec::from_iter((0..emails).map(|n| format!("{customer}.{n}@example.org")));
            let data = json!({"customer": format!("c-{customer}"), "email": email, "n": customer});
            format!("{}\n", json!({"event_type": "Registered", "data": data}))
        };
        self.write("events.ndjson", &String::from_iter((0..customers).map(line)));
        self.ok("boundary create shop && tidemark append shop events.ndjson").await;
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.shell.dir.path().join(file), text).expect("written");
    }

    async fn with_email(&self) -> Vec<u64> {
        self.numbers("read shop 'email exists'").await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_column_of_customers_is_one_erasure_and_its_id_confirms_nothing_else() {
    let operator = Operator::new().await;
    operator.register(5, 1).await;
    operator.ok("backup --to old.tidemark").await;
    operator.write("customers.csv", "\u{feff}Customer\r\nc-1\r\n\"c-3\"\r\n\r\nc-4\r\nnobody\r\n");
    let narrowed = format!("{EACH} 'n < 4'");
    let report = operator.json(&format!("{narrowed} 2>/dev/null")).await;
    assert_eq!(report["events"], 2, "{report}");
    let unmatched = "no event matches the values on the lines 5, 6 of the file";
    assert!(report["warnings"].to_string().contains(unmatched), "{report}");
    let confirm = format!("--id {} --record erasures.ndjson --yes", report["id"]);

    // A replay would apply whatever the record has, so a refused request must not get there.
    operator.fails(&format!("{EACH} {confirm}"), "id").await;
    operator.shell.ok("test ! -s erasures.ndjson").await;
    assert_eq!(operator.with_email().await, [0, 1, 2, 3, 4]);

    operator.ok(&format!("{narrowed} {confirm}")).await;
    assert_eq!(operator.with_email().await, [0, 2, 4]);
    assert_eq!(operator.client.list_erasures("shop").await.expect("listed").len(), 1);
    operator.ok("erase --replay erasures.ndjson --backup old.tidemark --to clean.tidemark").await;
    operator.ok("restore clean.tidemark --boundary shop --as cleaned").await;
    assert_eq!(operator.numbers("read cleaned 'email exists'").await, [0, 2, 4]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_takes_1024_values_and_a_report_says_when_it_has_searched_for_only_some() {
    let operator = Operator::new().await;
    operator.register(1_025, 10).await;
    let customers = |count| String::from_iter((0..count).map(|customer| format!("c-{customer}\n")));
    let warning = "has searched for only 10,000 of the removed values";
    operator.write("customers.csv", &customers(1_000));
    assert!(!operator.ok(EACH).await.contains(warning));
    operator.write("customers.csv", &customers(1_025));
    operator.fails(EACH, "split the file").await;
    operator.write("customers.csv", &customers(1_024));
    assert!(operator.ok(&format!("{EACH} --yes")).await.contains(warning));
    assert_eq!(operator.with_email().await, [1_024]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_value_counts_as_matched_under_a_former_name_and_beside_another_one() {
    let operator = Operator::new().await;
    operator.ok("boundary create shop").await;
    operator.ok("put shop Registered client=c-1 email=ann@example.org").await;
    operator.ok(r#"put shop Merged 'customer:=["c-2", 3]' email=bob@example.org"#).await;
    let schema = json!({"Registered": {"properties": {"customer": {"x-formerly": ["client"]}}}});
    operator.write("schema.json", &schema.to_string());
    operator.ok("type declare shop schema.json").await;
    operator.write("customers.csv", "c-1\nc-2\nC-2\n3\n");
    let printed = operator.ok(EACH).await;
    assert!(printed.contains("would change 2 events"), "{printed}");
    assert!(printed.contains("no event matches the value on line 3 of the file"), "{printed}");
}
