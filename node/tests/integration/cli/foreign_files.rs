//! Tables of other programs, and what `append` says about them.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_of_another_store_is_searchable_by_its_times() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    let table = "seq|ID|Type|body|metadata\n\
        1|a|Due|{\"at\":\"2026-03-01T11:30:00+02:00\"}|null\n\
        2|b|Due|{\"at\":\"2026-03-01 06:00:00-05\"}|{\"by\":\"x\"}\n";
    shell
        .ok(
            &[
                "append",
                "shop",
                "--csv",
                "--type-column=type",
                "--id-column=id",
                "--data-column=body",
                "--utc=at",
            ],
            table,
        )
        .await;
    let read = shell.run(&["read", "shop", "--query", "at>=2026-03-01T10:00"], "").await;
    let event: Value = serde_json::from_slice(&read.stdout).unwrap();
    assert_eq!((&event["event_id"], &event["metadata"]), (&json!("b"), &json!({"seq": 2, "by": "x"})));
    assert!(text(&read.stderr).contains("compared as strings"));
    let missing = shell.fails(&["append", "shop", "--csv", "--type-column=kind"], table).await.1;
    assert!(missing.contains("--type-column names \"kind\""), "{missing}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn likely_mistakes_get_a_warning_and_clean_tables_none() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    for (flags, input, warning) in [
        ("--csv", "eventType,n\nA,1\nA,1\nA,1\nA,3\n", None),
        ("--csv --type=A --text=n", "n\n1\n2\nx\n", None),
        ("--csv --type=A --mixed=n", "n\n300\n4\nn/a\n", None),
        ("--type=A", r#"[{"n":300},{"n":4},{"n":"n/a"}]"#, Some("2 numbers and 1 other value")),
        ("--csv --type=A", "item,n\na,1\nTotal:,1\n", Some("line 3 looks like a totals row")),
        ("--csv --type=A", "item,n\na,1\nb,2\nc,4\n,7\n", Some("line 5 looks like a totals row")),
        ("--csv --type=A", "n,item\n1,\"Sale\n2,disk 5\"\n", Some("line 2 begins one event")),
        ("--csv --type=A --quoting=double", "n,item\n1,\"Sale\n2,disk 5\"\n", None),
        (
            "--csv --type=A",
            "at\n2026-03-01 09:30:00\n",
            Some("at: 2026-03-01 09:30:00 is stored as 2026-03-01T09:30:00"),
        ),
        ("--csv --type=A", "at\n2026-03-01\n", None),
        (
            "--csv --type=A --iso-date=at",
            "at\n2026-03-01\n24.12.2026\n",
            Some("at: 24.12.2026 is stored as 2026-12-24"),
        ),
        (
            "--csv --type=A --utc=at --zone=UTC",
            "data.at\n12/24/2026 6:05 PM\n",
            Some("at: 12/24/2026 6:05 PM is stored as"),
        ),
        ("--csv --type=A --iso-date=at", "at\n2026-03-01\n", None),
        ("--type=A", "{\n\"count\": 1,\n\"items\": [{\"n\": 1}]\n}", Some("give --list \"items\"")),
        ("--csv --type=A", "n,data\n1,{}\n", Some("--data-column \"data\"")),
        ("--csv --type=A --utc=at", "n\n1\n", Some("--utc names \"at\"")),
        ("--csv --type=A", "n\n$1250.50\n$42.00\n", Some("--number \"n\"")),
        ("--csv --type=A --number=n", "n\n$1250.50\n$42.00\n", None),
        ("--csv --type=A --text=data.n", "data.n\n$1\n", None),
        ("--csv --type=A", "n\nn/a\nn/a\n12%\n", Some("\"12%\" in line 4")),
        ("--csv --type=A", "a,n\nx, \"42\"\n", Some("--number \"n\"")),
        ("--csv --type=A", "n\n5 kg\n", Some("remove the unit")),
        ("--csv --type=A", "due\n15 Jan 2026\n", Some("--iso-date \"due\"")),
        ("--csv --type=A", "zip,phone,day,vat,sku\n01234,+4930123456,2026-12-24,46037,A-1\n", None),
        ("--type=A", r#"{"zip":"10115","customer":"77","orderNo":"5"}"#, None),
        ("--type=A", r#"[{"total":"10115"},{"total":"01067"}]"#, None),
        ("--type=A", r#"{"amountInCents":"1250"}"#, None),
        ("--type=A", r#"{"items":[{"paid":"12.5"}]}"#, Some("--number \"items.paid\"")),
        ("--type=A", r#"{"id":"12","taskId":"3","at":"2026-01-15T10:00:00Z"}"#, None),
        ("--type=A", r#"{"events":[{}]}"#, Some("--list \"events\"")),
        ("--type=A", r#"{"__op":"c"}"#, Some("become metadata")),
        ("--type=A --copy=a=b", "{}", Some("--copy names \"b\"")),
        ("--type=A --utc=at --epoch=ms", r#"{"at":1768297171}"#, Some("check --epoch")),
        ("-", r#"{"event_type":"A","data":{"n":"1.5"}}"#, Some("--number \"n\"")),
        ("-", r#"{"position":"1/2","event_type":"A","data":{"n":"1.5"}}"#, None),
        ("-", r#"{"event_type":"A "}"#, Some("spaces around it")),
    ] {
        let words: Vec<_> = ["append", "shop", "--dry-run"].into_iter().chain(flags.split(' ')).collect();
        let output = shell.run(&words, input).await;
        let said = text(&output.stderr);
        assert!(
            output.status.success() && said.contains(warning.unwrap_or("warning")) == warning.is_some(),
            "{input}: {said}"
        );
    }
}

/// With `--skip-invalid`, an import of which every line was refused ended with 0.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn skipping_hides_neither_a_wholly_invalid_input_nor_an_ambiguous_value() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    let changes = "{\"n\":\"1\"}\nnull\n{\"n\":\"1,234\"}\n";
    for (flags, input, code, stored) in [
        ("-", "", 0, "0"),
        ("-", changes, 1, "0"),
        ("--dry-run", changes, 1, "0"),
        ("--type=A --number=n", changes, 1, "0"),
        ("--type=A --key=k", changes, 0, "2"),
        ("--type=A --key=k", changes, 0, "2"),
        ("--type=A --key=k --dry-run", changes, 0, "2"),
    ] {
        let words: Vec<_> =
            ["append", "shop", "--skip-invalid"].into_iter().chain(flags.split(' ')).collect();
        let output = shell.run(&words, input).await;
        assert_eq!(output.status.code(), Some(code), "{flags}: {}", text(&output.stderr));
        assert_eq!(shell.ok(&["count", "shop"], "").await, stored, "{flags}");
    }
}
