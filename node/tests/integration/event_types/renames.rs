//! A name and its former names are one name.

use tidemark_proto::v1;

use crate::support::{Cluster, shell::Shell, wait_until};

const BEFORE: &str = r#"tidemark boundary create b
    echo '{"Paid": {"properties": {"ref": {}, "inbox": {}, "agreed": {}}}, "Overdue": {"properties": {"ref": {}, "order": {}, "inbox": {}}}}' |
        tidemark type declare b -"#;
const STRICT: &str = "tidemark boundary change b --schemas strict";
const RENAME: &str = r#"echo '{"Captured": {"x-formerly": ["Paid"], "required": ["email"], "properties": {
    "order": {"x-formerly": ["ref"]}, "consent": {"x-formerly": ["agreed"]}, "email": {"x-formerly": ["inbox"], "examples": ["ann@new.example"]}
}}}' | tidemark type declare b -"#;

fn pay(order: &str) -> String {
    format!("tidemark put b Paid ref={order} inbox=a --expect 'none: @type=Paid and ref={order}'")
}

fn deadline(order: &str) -> String {
    format!(
        r#"echo '{{"event_type": "Overdue", "data": {{"ref": "{order}"}}, "delay_ms": 3600000, "fire_if": ["none: @type=Paid and ref={order}"]}}' |
            tidemark append b"#
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_counterpart_of_an_index_that_holds_its_events_holds_them_too() {
    let (cluster, shell) = (Cluster::start(1, |_| {}).await, Shell::new());
    let line = |line: &str| format!("export TIDEMARK_URL={}; {line}", cluster.address(0));
    let holding = "tidemark index create b by_ref --field ref --hold-events";
    // This one serves the new name, but would look up each event.
    let ordinary = "tidemark index create b by_order --field order";
    shell.ok(&line(&format!("{BEFORE}; {holding}; {ordinary}"))).await;
    shell.prints(&line(&format!("{RENAME} --yes")), "gets the index by_ref_renamed_").await;

    let request = v1::ListIndexesRequest { boundary: "b".to_owned(), ..Default::default() };
    let indexes = cluster.client(0).await.list_indexes(request).await.unwrap();
    let mut definitions = indexes.into_iter().filter_map(|index| index.definition);
    let counterpart = definitions.find(|index| index.name.starts_with("by_ref_renamed_")).unwrap();
    assert_eq!(counterpart.fields[0].json_key, "order");
    assert!(counterpart.holds_events);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_release_works_by_its_index_until_it_would_miss_an_event() {
    let (cluster, shell) =
        (Cluster::start(3, |config| config.limits.check_scan_keys = 100).await, Shell::new());
    let follower = cluster.address((cluster.leader().await + 1) % 3);
    let line = |line: &str| format!("export TIDEMARK_URL={follower}; {line}");
    let readers = "tidemark index create b by_ref --field ref --where @type=Paid; tidemark group create b mailer --query @type=Paid";
    shell.ok(&line(&format!("{BEFORE}; {STRICT}; {readers}; {} --key first", pay("o1")))).await;
    shell.fails(&line(RENAME), "the group mailer of b misses the events with the type Captured").await;
    shell.prints(&line(&format!("{RENAME} --yes")), "gets the index by_ref_renamed_").await;
    shell.ok(&line("tidemark group change b mailer --query '@type in (Paid, Captured)'")).await;
    let many = r#"seq 1500 | sed 's/.*/{"event_type": "Captured", "data": {"order": "o&", "email": "a"}}/' | tidemark append b"#;
    shell.ok(&line(&format!("{many}; {}; {} --key first", pay("new"), pay("o1")))).await;
    shell
        .fails(
            &line(&pay("o2")),
            "consistency[0].query: the condition misses the events with order of Captured",
        )
        .await;
    let forgetful = "tidemark put b Overdue --expect 'none: @type=Captured and order=new'";
    shell.fails(&line(forgetful), "was renamed, and there is such an event at").await;
    shell
        .prints(&line("tidemark count b @type=Paid"), "the query misses the events with the type Captured")
        .await;
    let both = "'@type in (Paid, Captured) and (order=o2 or not order exists and ref=o2)'";
    shell
        .ok(&line(&format!(
            r#"tidemark put b Overdue --expect "$(tidemark read b {both} --context): "{both}"#
        )))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deadline_follows_an_earlier_and_a_later_rename() {
    let cluster = Cluster::start(1, |_| {}).await;
    let (shell, address) = (Shell::new(), cluster.address(0));
    let line = |line: &str| format!("export TIDEMARK_URL={address}; {line}");
    shell.ok(&line(&format!("{BEFORE}; {}; {RENAME}", deadline("before")))).await;
    let payments = "tidemark put b Captured order=before; tidemark put b Captured ref=after";
    shell.ok(&line(&format!("{}; {}; {payments}", deadline("after"), deadline("unpaid")))).await;
    let now = r#"for handle in $(tidemark schedule list b --json | grep -oE '"handle":"?[0-9]+' | tr -dc '0-9\n'); do
        tidemark schedule move b $handle --in 1ms; done"#;
    shell.ok(&line(now)).await;
    wait_until("all are decided", async || {
        !shell.ok(&line("tidemark schedule list b")).await.contains("Overdue")
    })
    .await;
    let overdue = shell.ok(&line("tidemark read b @type=Overdue")).await;
    assert!(overdue.contains("unpaid") && overdue.lines().count() == 1, "{overdue}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_keeps_its_order_across_a_rename() {
    let (shell, _server) = Shell::with_server().await;
    let group = "tidemark group create b g --ordered-by ref --shortest-backoff 1h --longest-backoff 1h";
    let events =
        "tidemark put b Paid ref=o1; tidemark put b Captured order=o1; tidemark put b Captured order=o2";
    shell.ok(&format!("{BEFORE}; {group}; {RENAME}; {events}")).await;
    let _consumer = shell
        .command("exec tidemark consume b --group g --exec 'grep Captured >> handled'")
        .spawn()
        .expect("it starts");
    wait_until("the other order is handled", async || shell.read("handled").contains("o2")).await;
    assert!(!shell.read("handled").contains("o1"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erasure_covers_all_names_of_a_type_also_in_a_copy_from_before_the_rename() {
    let (shell, _server) = Shell::with_server().await;
    let old = "tidemark put b Paid ref=o-7 inbox=ann@old.example; tidemark put b Paid ref=o-7 inbox=ann@late.example --in 1h
        tidemark put b Paid ref=o-7 inbox=kept-1 agreed=yes; tidemark put b Paid ref=o-8 inbox=kept-2; tidemark put b Overdue order=o-7 inbox=kept-3";
    let new = "tidemark put b Captured order=o-7 email=ann@new.example";
    shell.ok(&format!("{BEFORE}; {old}; tidemark export b --to copy; {RENAME}; {new}")).await;
    let erase = "tidemark erase b 'order=o-7 and not consent exists' --fields email";
    let preview = shell.ok(erase).await;
    for part in [
        "inbox of Paid",
        "ref of Paid",
        "would change 3 events",
        "the schema of Captured contains",
        "requires email of Captured",
    ] {
        assert!(preview.contains(part), "{part}: {preview}");
    }
    let replay = "tidemark boundary delete b --confirm b --wait 30; tidemark import copy; tidemark erase --replay record --yes";
    for commands in [&format!("{erase} --yes --record record"), replay] {
        shell.ok(commands).await;
        let left = shell.ok("tidemark read b; tidemark schedule list b --json").await;
        assert!(!left.contains("ann@") && left.matches("kept-").count() == 3, "{left}");
    }
}

/// Go reads `Town` into the field `town`, so the erasure silently left a value that its application still showed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erasure_warns_of_a_kept_name_that_differs_only_in_case() {
    let (shell, _server) = Shell::with_server().await;
    let events =
        "tidemark put b Moved ref=o-7 town=Leeds; tidemark put b Moved ref=o-7 Town=York Township=North";
    shell.ok(&format!("tidemark boundary create b; {events}")).await;
    let preview = shell.ok("tidemark erase b ref=o-7 --fields town").await;
    assert!(preview.contains(r#"keep "Town", which differs from "town" only in case"#), "{preview}");
    assert_eq!(preview.matches("only in case").count(), 1, "{preview}");
    let both = shell.ok("tidemark erase b ref=o-7 --fields town,Town").await;
    assert!(!both.contains("only in case"), "{both}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rename_excuses_no_loss_in_a_queue_and_no_name_in_use() {
    let (shell, _server) = Shell::with_server().await;
    shell
        .ok(&format!("{BEFORE}; {STRICT}; {RENAME}; tidemark boundary change b --until-settled --yes"))
        .await;
    shell
        .fails("tidemark group create b g --query @type=Paid", "misses the events with the type Captured")
        .await;
    shell
        .fails(
            "tidemark group create b g --max-attempts 1; tidemark group change b g --query @type=Paid",
            "confirm the loss",
        )
        .await;
    shell
        .ok("tidemark put b Overdue order=o-1 ref=unique --expect 'none: @type=Overdue and ref=unique'")
        .await;
    shell.fails("tidemark erase b order=o-1 --all-except order", "--release ref").await;
    shell.run("tidemark consume b --group g --limit 1 --exec false").await;
    shell
        .fails(
            "tidemark group change b g --query @type=Paid --yes; tidemark group rewind b g --all",
            "would forget 1 event",
        )
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_declaration_warns_of_what_it_means_for_older_releases() {
    let (cluster, shell) =
        (Cluster::start(1, |config| config.limits.check_scan_keys = 100).await, Shell::new());
    let line = |line: &str| format!("export TIDEMARK_URL={}; {line}", cluster.address(0));
    shell
        .ok(&line(&format!(
            "{BEFORE}; {STRICT}; tidemark index create b i --field ref; {}; {}",
            pay("a"),
            pay("b")
        )))
        .await;
    let said = shell.ok(&line(RENAME)).await;
    assert!(said.contains("no index on consent of Captured") && !said.contains("order of"), "{said}");
    shell.prints(&line("tidemark group create b g --query @type=Paid"), "the group g of b misses").await;
    let narrower = r#"echo '{"Paid": {"properties": {"ref": {"x-stored-as": {"maxLength": 1}}, "inbox": {}}}}' | tidemark type declare b -"#;
    shell.prints(&line(narrower), "an x-stored-as for ref, which also binds older releases").await;
    shell
        .fails(
            &line("tidemark put b Paid order=c inbox=a; tidemark type withdraw b Captured 1"),
            "no other schema has order of Paid",
        )
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_rename_changes_neither_a_replay_nor_what_a_deadline_has_observed() {
    let (shell, _server) = Shell::with_server().await;
    let erased = "tidemark put b Paid ref=o-7 inbox=gone-1 email=kept-1; tidemark erase b ref=o-7 --fields inbox --yes --record record";
    let deadline = r#"tidemark put b Captured n=1; at=$(tidemark read b n=1 --context)
        echo '{"event_type": "Overdue", "data": {}, "delay_ms": 1, "fire_if": ["'$at': n=1 and @type!=Paid"]}' | tidemark append b"#;
    shell.ok(&format!("{BEFORE}; {erased}; {RENAME}; {deadline}")).await;
    shell.prints("tidemark erase --replay record --yes", "the replay leaves email of Paid out").await;
    shell.prints("tidemark read b", "kept-1").await;
    wait_until("it fires", async || shell.ok("tidemark read b").await.contains("Overdue")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_alias_that_events_have_stays_linked_for_conditions_and_erasures() {
    let (cluster, shell) = (Cluster::start(1, |_| {}).await, Shell::new());
    let line = |line: &str| format!("export TIDEMARK_URL={}; {line}", cluster.address(0));
    let declare = |properties: &str| {
        format!(r#"echo '{{"Joined": {{"properties": {{{properties}}}}}}}' | tidemark type declare b -"#)
    };
    let earlier = declare(r#""full_name": {}"#);
    let later = declare(r#""fullName": {}, "full_name": {"x-alias-of": "fullName"}"#);
    let event = "tidemark put b Joined full_name=Ann";
    shell.ok(&line(&format!("tidemark boundary create b; {earlier}; {STRICT}; {event}; {later}"))).await;

    let condition = "tidemark put b Joined fullName=Ann --expect 'none: @type=Joined and fullName=Ann'";
    shell.fails(&line(condition), "misses the events with full_name of Joined").await;
    shell.fails(&line("tidemark type withdraw b Joined 1"), "no other schema has full_name of Joined").await;
    shell.prints(&line("tidemark erase b @type=Joined --fields fullName"), "would change 1 event").await;
}
