//! Commands that let retention remove events say so first.

use super::*;

impl Operator {
    async fn until_count_is(&self, boundary: &str, count: u64) {
        wait_until("retention has acted", async || {
            self.json(&format!("count {boundary}")).await["count"] == count
        })
        .await;
    }

    async fn append(&self, boundary: &str, count: usize) {
        let events = vec![EventToSave::new("Clicked", "{}"); count];
        self.client.save(SaveRequest::new(boundary).events(events)).await.expect("saved");
    }

    /// Waits until the leader has planned the trims of all boundaries from now on.
    async fn await_trims(&self) {
        self.ok("boundary create probe --keep-events 1").await;
        for _ in 0..2 {
            self.append("probe", 2).await;
            self.until_count_is("probe", 1).await;
        }
    }

    pub(super) async fn alone() -> Self {
        Self::of(Cluster::start(1, |_| {}).await, 0).await
    }
}

/// The first group started at the end, so all waiting events counted as settled and were removed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_that_cost_a_reader_events_need_a_confirmation() {
    let operator = Operator::alone().await;
    operator.ok("boundary create jobs --until-settled").await;
    operator.append("jobs", 10).await;
    for flags in ["", "--all --query @type=Other"] {
        operator.fails(&format!("group create jobs late {flags}"), "10 of them undelivered").await;
    }
    let create = Some(v1::GroupDefinition { name: "late".into(), ..Default::default() });
    let open = v1::ConsumeOpen {
        boundary: "jobs".into(),
        group: "late".into(),
        credit: 1,
        create,
        ..Default::default()
    };
    let refused = operator.client.consume(open).next().await.map(drop);
    assert!(
        matches!(&refused, Err(Error::Api(ApiError::InvalidRequest { field, .. })) if field == "confirm")
    );

    operator.ok("group create jobs slow --all; tidemark group create jobs late").await;
    operator.ok("subscribe jobs --all --name audit --resume --limit 6").await;
    operator.ok("group change jobs slow --max-attempts 1").await;
    operator.shell.run(&operator.line("consume jobs --group slow --limit 1 --exec false")).await;
    operator.fails("group purge jobs slow --all", "remove 1 event").await;
    operator.fails("group delete jobs slow", "remove 10 events").await;
    operator.await_trims().await;
    assert_eq!(operator.json("count jobs").await["count"], 10);

    assert_eq!(operator.json("group purge jobs slow --all --yes").await["removes"]["undelivered"], 1);
    operator.until_count_is("jobs", 9).await;
    assert!(operator.ok("group delete jobs slow --yes").await.contains("may now remove 9 events"));
    operator.until_count_is("jobs", 4).await;
    operator.fails("subscription delete jobs audit", "4 of them undelivered").await;
    // Without a group nothing is removed, so this loses nothing.
    assert_eq!(operator.json("group delete jobs late").await["removes"], Value::Null);
    operator.ok("subscription delete jobs audit").await;

    operator.fails("boundary delete jobs", "4 events would be removed").await;
    assert_eq!(operator.json("boundary delete jobs --confirm jobs").await["events"], 4);
}

/// The preview stopped at the floor of a group, which moves over other events only once retention waits for it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_preview_counts_the_events_that_no_group_asks_for_and_names_limits_and_conditions() {
    let operator = Operator::alone().await;
    operator
        .ok("boundary create users; tidemark group create users mailer --all --query @type=MailRequested")
        .await;
    operator.ok("put users Registered email=ann --expect 'none: email=ann'").await;
    operator.append("users", 7).await;
    operator.ok("put users MailRequested; tidemark put users Clicked").await;
    let preview = &operator.json("boundary change users --until-settled").await["preview"];
    assert_eq!((&preview["events"], &preview["undelivered"]), (&9.into(), &9.into()));
    let said = operator.ok("boundary change users --until-settled --keep 6m").await;
    assert!(said.contains("for 6 minutes") && said.contains("has conditions"), "{said}");
    assert_eq!(operator.json("boundary change users --until-settled --yes").await["removes"]["events"], 9);
    operator.until_count_is("users", 2).await;
    assert!(operator.ok("boundary create clicks --keep 90m").await.contains("for 1 hour 30 minutes"));
}

/// A backup that was younger than seven days, but older than the age limit, was emptied a second after its restore.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_events_beyond_the_age_limit_stay_until_retention_is_resumed() {
    let mut operator = Operator::alone().await;
    operator.ok("boundary create clicks --keep 1ms; tidemark boundary create young --keep 30d").await;
    // The group holds the events until the backup is taken, and does not keep the restored limit from pausing.
    operator.ok("group create clicks holder; tidemark put young Clicked").await;
    operator.append("clicks", 5).await;
    operator.ok("backup --to file").await;
    let said = operator.ok("restore file --boundary clicks --as copy").await;
    assert!(said.contains("retention of copy is paused, because its age limit"), "{said}");
    assert!(!operator.ok("restore file --boundary young --as still_young").await.contains("paused"));

    operator.cluster.stop_node(0).await;
    let dir = operator.shell.dir.path().join("restored");
    let said = operator.ok(&format!("restore file --engine sqlite --data-dir {}", dir.display())).await;
    assert!(said.contains("2 age limits"), "{said}");
    operator.cluster.config(0).data_dir = dir;
    operator.cluster.start_node(0).await;
    let operator = Operator::of(operator.cluster, 0).await;
    operator.await_trims().await;
    let (_, status) = operator.shell.run(&operator.line("cluster status")).await;
    assert!(
        status.contains("clicks is paused, because its age limit") && !status.contains("young"),
        "{status}"
    );
    operator.ok("group delete clicks holder --yes").await;
    operator.fails("boundary change clicks --resume", "With --yes, 5 events").await;
    assert_eq!(operator.json("count clicks").await["count"], 5);
    operator.ok("boundary change clicks --resume --yes").await;
    operator.until_count_is("clicks", 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_start_by_time_is_told_of_the_cut_and_a_rewind_of_a_start_time() {
    let operator = Operator::alone().await;
    operator.ok("boundary create clicks --keep-events 2; tidemark boundary change clicks --pause").await;
    operator.append("clicks", 9).await;
    // A limit in events does not depend on the clock, so its pause ends without a confirmation.
    assert_eq!(operator.json("boundary change clicks --resume").await["removes"]["events"], 7);
    operator.until_count_is("clicks", 2).await;
    for command in ["count clicks", "read clicks", "subscribe clicks --until-caught-up"] {
        assert!(
            operator
                .ok(&format!("{command} --since 1h"))
                .await
                .contains("retention has removed events since")
        );
        operator
            .fails(
                &format!(
                    "{command} --query '@time>=2020-01-01' {}",
                    if command.starts_with('s') { "--all" } else { "" }
                ),
                "the start time is earlier",
            )
            .await;
    }
    assert_eq!(operator.ok("read clicks --since 1h 2>/dev/null").await.lines().count(), 2);
    assert_eq!(operator.ok("read clicks --since 1h --descending").await.lines().count(), 2);
    operator.fails("group create clicks stats --since 1h", "the start time is earlier").await;
    operator.ok("group create clicks stats --since 2999-01-01").await;
    assert!(operator.ok("group rewind clicks stats --all").await.contains("cannot deliver earlier events"));
}

#[cfg(feature = "seeded-faults")]
mod clocks {
    use super::*;

    const HOUR_MS: i64 = 3_600_000;

    impl Operator {
        async fn restart(&mut self, ahead_ms: i64) {
            self.cluster.stop_node(0).await;
            let node =
                tidemark_node::node::Node::start_with_wrong_clock(self.cluster.config(0).clone(), ahead_ms);
            self.cluster.nodes[0] = Some(node.await.unwrap());
        }

        async fn until_status_has(&self, text: &str) {
            wait_until(text, async || self.shell.run(&self.line("cluster status")).await.1.contains(text))
                .await;
        }
    }

    /// A node that started more than an hour after its last entry applied no age limit and swept nothing, without a word.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_single_node_goes_on_after_a_night_and_reports_what_waits_after_a_month() {
        let mut operator = Operator::alone().await;
        operator.ok("boundary create clicks --keep 90d --keep-events 2").await;
        operator.restart(12 * HOUR_MS).await;
        operator.append("clicks", 5).await;
        operator.until_count_is("clicks", 2).await;
        operator.ok("boundary create brief; tidemark put brief Seen --ttl 1ms").await;
        wait_until("it is swept", async || operator.json("boundary show brief").await["events"] == 0).await;

        operator.restart(30 * 24 * HOUR_MS).await;
        operator.until_status_has("retention of clicks is paused").await;
        operator.until_status_has("more than seven days after its last entry").await;
        operator.ok("boundary change clicks --resume").await;
        operator.append("clicks", 5).await;
        operator.until_count_is("clicks", 2).await;
    }

    /// The replicated clock stays a year ahead when the machine's is corrected, so `--resume` removed all events.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn resuming_after_a_wrong_year_only_previews() {
        let mut operator = Operator::alone().await;
        operator.ok("boundary create clicks --keep 30d").await;
        operator.append("clicks", 5).await;
        operator.restart(365 * 24 * HOUR_MS).await;
        operator.until_status_has("clicks --resume").await;
        operator.restart(0).await;
        operator.fails("boundary change clicks --resume", "With --yes, 5 events").await;
        operator.ok("boundary change clicks --resume --keep 400d").await;
        operator.await_trims().await;
        assert_eq!(operator.json("count clicks").await["count"], 5);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_preview_counts_behind_a_needed_event_and_counts_scheduled_ones() {
    let (shell, _server) = crate::support::shell::Shell::with_server().await;
    let fill = r#"tidemark boundary create b --until-settled; tidemark put b Mail; tidemark put b Invoice; tidemark put b Invoice --in 1h
        echo '{"event_type": "Invoice", "delay_ms": 3600000, "fire_if": ["none: @type=Paid"]}' | tidemark append b"#;
    let (mailer, lost) = (
        "tidemark group create b mailer --all --query @type=Mail",
        "3 of them undelivered (2 still scheduled)",
    );
    shell.fails(&format!("{fill}; {mailer}"), lost).await;
    shell
        .fails(&format!("tidemark group create b all --all; {mailer}; tidemark group delete b all"), lost)
        .await;
    shell.fails("tidemark group change b all --query @type=Mail", "would drop 3 events").await;
    shell.prints("tidemark boundary change b --keep-all; tidemark group delete b all; tidemark boundary change b --until-settled", lost).await;
}
