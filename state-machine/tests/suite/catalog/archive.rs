//! Only the holder of the lease, on the current timeline, tells members how far they may purge.

use tidemark_proto::record::{ArchiveProgress, ArchiveReport};
use tidemark_state_machine::{
    catalog::archive::{self, ArchiveEvent, ArchiveRow, ArchiveState},
    command::CommitPositions,
};

use super::*;

fn record(run: &mut Run, event: ArchiveEvent) -> ArchiveRow {
    let events = vec![event.to_event("label".into(), Bytes::new())];
    run.write(events).expect("it is an event of the catalog");
    archive::read(&*run.replica.snapshot()).expect("readable")
}

fn started(token: u64) -> ArchiveEvent {
    ArchiveEvent::Started { timeline: 1, token, keep_ms: 2, base_every_ms: 3 }
}

/// Returns the stored index.
fn report(run: &mut Run, fence: &Fence, token: u64, index: u64) -> Option<u64> {
    let report = Some(ArchiveReport { index, ..Default::default() });
    let archive =
        Some(Box::new(ArchiveProgress { fence: Some(fence.to_record()), token, report, wanted_index: 0 }));
    let command =
        Command::CommitPositions(CommitPositions { time_ms: run.time_ms, commits: Vec::new(), archive });
    run.apply(&command);
    archive::read(&*run.replica.snapshot()).expect("readable").report.map(|report| report.index)
}

#[test]
fn a_report_needs_the_lease_and_the_timeline() {
    let mut run = Run::bootstrapped();
    let fence = run.fence(LeaseName::duty("archive"));
    assert_eq!(report(&mut run, &fence, 7, 10), None);
    record(&mut run, started(7));
    assert_eq!(report(&mut run, &fence, 7, 10), Some(10));
    assert_eq!(report(&mut run, &fence, 8, 20), Some(10));
    assert_eq!(report(&mut run, &Fence { epoch: EventId::ZERO, ..fence }, 7, 20), Some(10));
    assert!(record(&mut run, started(7)).report.is_some(), "a change of the policy keeps the progress");
    assert!(record(&mut run, started(8)).report.is_none());
}

#[test]
fn late_news_of_an_ended_timeline_does_not_stop_a_cluster_that_has_moved_on() {
    let mut run = Run::bootstrapped();
    record(&mut run, started(8));
    assert_eq!(record(&mut run, ArchiveEvent::Superseded { token: 7 }).state(), ArchiveState::Started);
    assert_eq!(record(&mut run, ArchiveEvent::Superseded { token: 8 }).state(), ArchiveState::Superseded);
    record(&mut run, ArchiveEvent::Stopped {});
    assert_eq!(record(&mut run, ArchiveEvent::Superseded { token: 8 }).state(), ArchiveState::Stopped);
}
