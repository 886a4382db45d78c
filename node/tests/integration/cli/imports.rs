//! Files and single events on their way into real nodes, and what the commands say beside their results.

use super::*;

async fn shop() -> (Cluster, Shell, tempfile::TempDir) {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    (cluster, shell, tempfile::tempdir().expect("a directory"))
}

fn file(directory: &tempfile::TempDir, name: &str, content: &str) -> String {
    let path = directory.path().join(name);
    std::fs::create_dir_all(path.parent().expect("a folder")).expect("created");
    std::fs::write(&path, content).expect("written");
    path.display().to_string()
}

/// One event without an id for each letter, which is its type.
fn lines(letters: &str) -> String {
    letters.chars().map(|letter| format!("{{\"event_type\":\"{letter}\"}}\n")).collect()
}

async fn stored(shell: &Shell) -> String {
    let printed = shell.ok(&["read", "shop"], "").await;
    let events = printed.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    events.map(|event| event["event_type"].as_str().expect("a type").to_owned()).collect()
}

/// A grown file was written again, and the end of `tue/close` was dropped because `mon/close` had the same one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_are_known_by_their_events_after_their_idempotency_keys_have_expired() {
    let cluster = Cluster::start(1, |_| {}).await;
    let (shell, directory) = (Shell { url: cluster.address(0) }, tempfile::tempdir().expect("a directory"));
    shell.ok(&["boundary", "create", "shop", "--idempotency-retention", "1ms"], "").await;
    for (name, letters, expected, said) in [
        ("mon/close", "omz", "omz", ""),
        ("tue/close", "otz", "omzotz", "counts as new"),
        ("renamed", "omz", "omzotz", "renamed:1-3: 3 events left out"),
        ("tue/close", "otzzz", "omzotzzz", "close:1-3: 3 events left out"),
    ] {
        let output = shell
            .run(&["append", "shop", &file(&directory, name, &lines(letters)), "--batch", "2"], "")
            .await;
        assert!(output.status.success() && text(&output.stderr).contains(said), "{output:?}");
        assert_eq!(stored(&shell).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_that_begin_alike_can_be_imported_at_once() {
    let (_cluster, shell, directory) = shop().await;
    let paths =
        ["oa", "ob", "oc", "od", "oa", "ob"].map(|letters| file(&directory, letters, &lines(letters)));
    futures::future::join_all(paths.iter().map(async |path| shell.ok(&["append", "shop", path], "").await))
        .await;
    let mut saves: Vec<_> = stored(&shell).await.split('o').map(str::to_owned).collect();
    saves.sort();
    assert_eq!(saves, ["", "a", "b", "c", "d"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_of_files_that_overlap_are_known_by_their_ids_with_and_without_an_index() {
    let (_cluster, shell, directory) = shop().await;
    let part = |numbers: &[usize]| {
        let content: Vec<_> =
            numbers.iter().map(|number| STOCK.lines().nth(number - 1).expect("a line")).collect();
        file(&directory, "part", &format!("[{}]", content.join(",\n")))
    };
    shell.ok(&["append", "shop", &part(&[1, 2])], "").await;
    shell.ok(&["append", "shop", &part(&[2, 3])], "").await;
    shell.ok(&["index", "create", "shop", "by_id", "--field", "@id", "--wait"], "").await;
    let report = shell.ok(&["append", "shop", &part(&[3, 4, 1]), "--json"], "").await;
    let (report, read) =
        (serde_json::from_str::<Value>(&report).expect("JSON"), shell.ok(&["read", "shop"], "").await);
    assert_eq!(labels(&read), ["e1", "e2", "e3", "e4"]);
    let last: Value = serde_json::from_str(read.lines().last().expect("an event")).expect("JSON");
    assert_eq!((&report["already_applied"], &report["position"]), (&json!(2), &last["position"]));
}

/// The advice to run the same command again stored every event of standard input twice.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_from_standard_input_that_stops_prints_the_command_that_goes_on() {
    let (_cluster, shell, _) = shop().await;
    let (_, said) = shell.fails(&["append", "shop", "--batch", "2"], &(lines("aab") + "broken\n")).await;
    let (_, command) = said.split_once("send the same input to: ").expect(&said);
    shell.ok(&command.split(' ').skip(1).collect::<Vec<_>>(), &lines("aabc")).await;
    shell.append(&lines("aa")).await;
    assert_eq!(stored(&shell).await, "aabcaa");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_preview_shows_what_is_new_and_writes_nothing() {
    let (_cluster, shell, directory) = shop().await;
    let preview = async |boundary: &str, path: &str| {
        shell.ok(&["append", boundary, path, "--csv", "--dry-run"], "").await
    };
    let first = file(&directory, "f", "event_type;n\r\na;1,5\r\n");
    assert_eq!(preview("not_yet", &first).await, r#"{"event_type":"a","data":{"n":1.5}}"#);
    shell.ok(&["append", "shop", &first, "--csv"], "").await;
    let grown = file(&directory, "f", "event_type,n\na,1.5\nb,2\n");
    assert_eq!(preview("shop", &grown).await, r#"{"event_type":"b","data":{"n":2}}"#);
    assert_eq!(stored(&shell).await, "a");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn put_prints_the_position_that_the_next_condition_names() {
    let (_cluster, shell, _) = shop().await;
    let put = |event_type, expect| ["put", "shop", event_type, "sku=s-1", "--expect", expect];
    let seen = format!("{}: sku=s-1", shell.ok(&put("a", "none: sku=s-1"), "").await);
    assert_eq!(shell.fails(&put("b", "none: sku=s-1"), "").await.0, Some(1));
    let keyed = [&put("c", &seen)[..], &["--key", "k"]].concat();
    assert_eq!(shell.ok(&keyed, "").await, shell.ok(&keyed, "").await);
    assert_eq!(stored(&shell).await, "ac");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_no_result_goes_to_standard_error() {
    let (_cluster, shell, _) = shop().await;
    let check = async |command: &str, input: &str, printed_lines: usize, said: &str| {
        let output = shell.run(&command.split(' ').collect::<Vec<_>>(), input).await;
        assert!(
            text(&output.stdout).lines().count() == printed_lines && text(&output.stderr).contains(said),
            "{output:?}"
        );
    };
    assert_eq!(text(&shell.run(&["read", "shop"], "").await.stderr), "", "a program reads it");
    check("read shop --query a=1", "", 0, "no event matches").await;
    check("read shop --format table", "", 0, "has no events").await;
    check("schedule list shop", "", 0, "nothing is scheduled").await;
    check("boundary create my-orders", "", 0, "try: tidemark boundary create my_orders").await;
    check("read orders", "", 0, "tidemark boundary create orders").await;
    check("append shop", r#"{"event_type":"a","deliver_at_ms":1800000000}"#, 1, "write 1800000000000").await;
    check("subscribe shop --until-caught-up", "", 1, "--new leaves it out").await;
    check("subscribe shop --until-caught-up --new", "", 0, "").await;
    shell.append(&"{\"event_type\":\"b\",\"delay_ms\":9000000}\n".repeat(2)).await;
    check("schedule list shop --limit 1 --json", "", 1, "there are more: 2 events in all").await;
}

/// `append` had a stricter test for JSON than the node, so it stored such events twice, and left their times as they were.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn json_with_a_charset_is_json_and_its_old_marks_still_match() {
    let (cluster, shell, directory) = shop().await;
    let paid = |id: &str| {
        let data = r#"{"at": "2026-03-01T11:30:00+02:00"}"#;
        format!(r#"{{{id}"event_type":"p","content_type":"application/json; charset=utf-8","data":{data}}}"#)
    };
    let append =
        async |text: &str| shell.ok(&["append", "shop", &file(&directory, "f", text), "--utc=at"], "").await;
    let labelled = paid(r#""event_id":"e1","#);
    append(&labelled).await;
    append(&(lines("o") + &labelled)).await;
    assert_eq!(stored(&shell).await, "po");
    assert!(shell.ok(&["read", "shop"], "").await.contains("2026-03-01T09:30:00.000000000Z"));

    // What 2d6b887 stores for the next file.
    let mark = tidemark_proto::v1::Tracking {
        source: "append:dce2990eb335aebfffbaf7856b3cb53e.0".to_owned(),
        position: 27_881_755_995_563,
    };
    let save = tidemark_proto::v1::SaveEventsRequest {
        boundary: "shop".to_owned(),
        events: vec![tidemark_client::EventToSave::new("p", "{}").into()],
        tracking: Some(mark),
        ..Default::default()
    };
    let mut store =
        tidemark_proto::v1::event_store_client::EventStoreClient::new(cluster.client(0).await.channel());
    store.save_events(save).await.expect("it is saved");
    append(&paid("")).await;
    assert_eq!(stored(&shell).await, "pop");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditional_events_are_reported_with_their_handles() {
    let (_cluster, shell, _) = shop().await;
    let input = lines("a") + r#"{"event_type":"Due","delay_ms":3600000,"fire_if":["none: paid=1"]}"#;
    let report: Value =
        serde_json::from_str(&shell.ok(&["append", "shop", "--json"], &input).await).expect("JSON");
    let listed: Value =
        serde_json::from_str(&shell.ok(&["schedule", "list", "shop", "--json"], "").await).expect("JSON");
    assert_eq!(report["handles"], json!([{"line": 2, "handle": listed["handle"]}]));
    assert!(shell.ok(&["append", "shop"], &input).await.contains("event of line 2 has the handle"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_is_judged_by_the_node_before_its_first_event_and_remembered_by_its_text() {
    let (_cluster, shell, directory) = shop().await;
    let path = file(&directory, "f", &(lines("abc") + r#"{"event_type":"d","ttl_ms":0}"#));
    let (code, said) = shell.fails(&["append", "shop", &path, "--batch=1"], "").await;
    assert!(code == Some(1) && said.contains("f:4: ") && said.contains("ttl_ms"), "{said}");

    let schema = file(&directory, "schema", r#"{"a":{"type":"object","properties":{"n":{"maximum":2}}}}"#);
    shell.ok(&["type", "declare", "shop", &schema], "").await;
    shell.ok(&["boundary", "change", "shop", "--schemas=enforce"], "").await;
    let append = ["append", "shop", &path, "--batch=1", "--csv", "--type=a", "--dates=dmy"];
    file(&directory, "f", "n,day\n1,01/02/2026\n2,\n3,\n");
    assert!(shell.fails(&append, "").await.1.contains("f:4: "));
    assert_eq!(stored(&shell).await, "");

    file(&directory, "f", "n,day\n1,01/02/2026\n2,\n");
    shell.ok(&append, "").await;
    let said = shell.fails(&[&append[..6], &["--dates=mdy"]].concat(), "").await.1;
    assert!(said.contains("imported before with other flags"), "{said}");
    assert_eq!(stored(&shell).await, "aa");
}
