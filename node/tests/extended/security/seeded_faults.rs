//! The tests of this folder find faults that are made on purpose.

/// The fault that the test of this process is to find.
pub fn wanted() -> Option<String> {
    std::env::var("SEEDED_FAULT").ok().filter(|_| cfg!(feature = "seeded-faults"))
}

/// Plants it in the nodes of this process.
pub fn plant() {
    #[cfg(feature = "seeded-faults")]
    if let Some(name) = wanted() {
        tidemark_state_machine::seeded_faults::SeededFault::named(&name)
            .expect("a known fault")
            .plant_everywhere();
    }
}

#[cfg(feature = "seeded-faults")]
#[test]
fn each_seeded_fault_fails_a_test() {
    let table = "permissions::exactly_those_pass_whom_the_table_names";
    let faults = [
        ("rpc-unchecked", table, "Enforced, EventStore.CountEvents, nothing: passes"),
        ("rights-of-any-boundary", table, "Enforced, EventStore.GetEvents, READ:orders: passes"),
        (
            "streams-outlive-rights",
            "revocation::all_streams_of_a_revoked_token_end_on_every_node",
            "all streams end",
        ),
        (
            "backup-has-credentials",
            "secrets::logs_at_trace_metrics_errors_backups_and_the_catalog_have_no_secret",
            "in a plain backup",
        ),
    ];
    std::thread::scope(|scope| {
        for (fault, test, evidence) in faults {
            scope.spawn(move || {
                let mut command = std::process::Command::new(std::env::current_exe().unwrap());
                let output = command
                    .args(["--exact", &format!("security::{test}")])
                    .env("SEEDED_FAULT", fault)
                    .output()
                    .unwrap();
                let printed = String::from_utf8_lossy(&output.stdout);
                assert!(!output.status.success() && printed.contains(evidence), "{fault}: {printed}");
            });
        }
    });
}
