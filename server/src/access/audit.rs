//! Saves the records of the audit into `tidemark_audit`, once a second. No request waits for that.

use std::{
    collections::{BTreeMap, VecDeque},
    convert::Infallible,
    mem::take,
    num::NonZeroU64,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::Duration,
};

use parking_lot::Mutex;
use prost::Message;
use serde::Serialize;
use tidemark_proto::{
    ApiError, Retry,
    record::{AuditLevel, StoredEvent},
};
use tidemark_state_machine::{
    AppendOutcome,
    access::{AUDIT_BOUNDARY, grant::right_name},
    command::{AppendRequest, Due, EventToAppend, Idempotency},
};
use tidemark_storage::{BoundaryHash, EventId};
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use super::{AccessControl, Need, Pass, caller::Caller};
use crate::{
    convert::write_result,
    write_path::{WriteAnswer, WriteRequest},
};

const WAITING_MAX: usize = 10_000;
const RECORDS_PER_SAVE: usize = 500;
const SAVE_EVERY: Duration = Duration::from_secs(1);
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);
const USES_EVERY: Duration = Duration::from_secs(60);
const KEPT_MS: u64 = 90 * 24 * 3_600_000;

/// What happened; all but `event_type` is the data of its event.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Record {
    #[serde(skip)]
    pub(super) event_type: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(super) by: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(super) shown: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(super) host: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(super) rpc: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(super) boundary: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(super) name: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(super) right: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub(super) why: String,
}

impl Record {
    pub(super) fn of_call(
        event_type: &'static str,
        caller: Option<&Caller>,
        pass: &Pass,
        need: &Need<'_>,
    ) -> Self {
        Self {
            event_type,
            by: caller.map(Caller::name).unwrap_or_default(),
            shown: caller.map(Caller::shown).unwrap_or_default(),
            host: pass.host(),
            rpc: need.rpc,
            boundary: need.short_boundary().to_owned(),
            name: need.short_name().to_owned(),
            ..Self::default()
        }
    }
}

/// How often the same thing happened since the last save.
#[derive(Clone, Copy, Serialize)]
struct Tally {
    #[serde(skip)]
    order: usize,
    count: u64,
}

#[derive(Default)]
struct Records {
    waiting: BTreeMap<Record, Tally>,
    lost: u64,
}

impl Records {
    fn add(&mut self, record: Record) {
        let order = self.waiting.len();
        // A flood of refusals must not crowd changes out.
        let room = if record.event_type == "Changed" { WAITING_MAX } else { WAITING_MAX * 9 / 10 };
        if order < room || self.waiting.contains_key(&record) {
            self.waiting.entry(record).or_insert(Tally { order, count: 0 }).count += 1;
        } else {
            self.lost += 1;
        }
    }

    fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.lost == 0
    }

    /// All records in the order in which they first happened, and then what was lost.
    fn take(&mut self) -> Vec<(Record, Tally)> {
        let Self { waiting, lost } = take(self);
        let mut all = Vec::from_iter(waiting);
        all.sort_by_key(|(_, tally)| tally.order);
        let lost = (lost > 0).then_some(Tally { order: all.len(), count: lost });
        all.extend(lost.map(|tally| (Record { event_type: "RecordsLost", ..Record::default() }, tally)));
        all
    }
}

/// The records that are not saved yet.
#[derive(Default)]
pub(super) struct Audit {
    records: Mutex<Records>,
    uses: Mutex<Records>,
    has_records: Notify,
    has_uses: Notify,
    /// Appends of records that have no final answer yet, the oldest first. Whoever saves holds this lock.
    unsettled: tokio::sync::Mutex<VecDeque<WriteRequest>>,
    /// The node stops, and saves its last records.
    is_closed: AtomicBool,
}

impl Audit {
    /// Fails once a record of a call could no longer be saved.
    pub(super) fn check_open(&self) -> Result<(), ApiError> {
        if self.is_closed.load(SeqCst) { Err(ApiError::Stopping) } else { Ok(()) }
    }

    pub(super) fn used(&self, caller: &Caller, need: &Need<'_>) {
        let has = |right: &&_| caller.may(**right, &need.boundary, need.name.as_deref());
        for right in need.rights().iter().filter(has) {
            let (by, boundary) = (caller.name(), need.short_boundary().to_owned());
            self.uses.lock().add(Record {
                event_type: "Used",
                by,
                boundary,
                right: right_name(*right),
                ..Record::default()
            });
            self.has_uses.notify_one();
        }
    }
}

impl AccessControl {
    /// Adds a record, if the level of audit asks for it.
    pub(super) fn record(&self, record: Record) {
        if self.state().audit() >= AuditLevel::Changes {
            self.audit.records.lock().add(record);
            self.audit.has_records.notify_one();
        }
    }

    pub(super) async fn write_audit(self: Arc<Self>) {
        let write = async |records: &Mutex<Records>, has_some: &Notify, every: Duration| {
            loop {
                has_some.notified().await;
                sleep(every).await;
                self.save_all(records).await;
            }
        };
        let Audit { records, uses, has_records, has_uses, .. } = &self.audit;
        futures::join!(write(records, has_records, SAVE_EVERY), write(uses, has_uses, USES_EVERY));
    }

    /// Saves what waits, for a node that stops. Without a quorum it does not end.
    pub(crate) async fn flush_audit(&self) {
        self.save_all(&self.audit.records).await;
        self.save_all(&self.audit.uses).await;
    }

    /// Saves what waits once a second, for a node that stops and has ended its other tasks.
    pub(crate) async fn keep_flushing_audit(&self) -> Infallible {
        loop {
            self.flush_audit().await;
            sleep(SAVE_EVERY).await;
        }
    }

    /// Turns all further calls away, and then saves the last records. Without a quorum it does not end.
    pub(crate) async fn close_audit(&self) {
        self.audit.is_closed.store(true, SeqCst);
        self.flush_audit().await;
    }

    /// Whether there are records that no leader has confirmed.
    pub(crate) fn has_unsaved_audit(&self) -> bool {
        let is_settled = self.audit.unsettled.try_lock().is_ok_and(|unsettled| unsettled.is_empty());
        let has_records = !self.audit.records.lock().is_empty();
        let has_uses = !self.audit.uses.lock().is_empty();
        !is_settled || has_records || has_uses
    }

    /// Saves `records`. If the call is cancelled, the next one repeats its appends with the same idempotency keys, so that no
    /// record is lost or saved twice.
    async fn save_all(&self, records: &Mutex<Records>) {
        let mut unsettled = self.audit.unsettled.lock().await;
        let all = records.lock().take();
        let appends = all.chunks(RECORDS_PER_SAVE).map(|part| Arc::new(self.request(part)));
        unsettled.extend(appends.map(WriteRequest::Append));
        while let Some(request) = unsettled.front() {
            if self.is_settled(request.clone()).await {
                unsettled.pop_front();
            } else {
                sleep(SAVE_EVERY).await;
            }
        }
    }

    /// A rejection is final: the boundary was deleted.
    async fn is_settled(&self, request: WriteRequest) -> bool {
        match self.router.submit(request, Instant::now() + SAVE_TIMEOUT).await {
            Ok(WriteAnswer::Append(AppendOutcome::Written(_) | AppendOutcome::AlreadyApplied(_))) => true,
            Ok(WriteAnswer::Refused(error)) | Err(error) if error.retryable() != Retry::Never => false,
            answer => {
                let error = match answer {
                    Ok(WriteAnswer::Append(outcome)) => write_result(outcome, AUDIT_BOUNDARY, &[]).err(),
                    Ok(WriteAnswer::Refused(error)) | Err(error) => Some(error),
                    Ok(_) => None,
                };
                tracing::warn!(error = error.map(tracing::field::display), "records of the audit are lost");
                true
            }
        }
    }

    fn request(&self, records: &[(Record, Tally)]) -> AppendRequest {
        #[derive(Serialize)]
        struct Data<'r> {
            #[serde(flatten)]
            record: &'r Record,
            #[serde(flatten)]
            tally: &'r Tally,
            node: u64,
        }
        let events = records.iter().map(|(record, tally)| {
            let data = Data { record, tally, node: self.raft.identity().node_id };
            let stored = StoredEvent {
                boundary: AUDIT_BOUNDARY.to_owned(),
                event_id: crate::catalog::change::new_event_id(&self.environment),
                event_type: record.event_type.to_owned(),
                data: serde_json::to_vec(&data).expect("texts and numbers are JSON").into(),
                ..StoredEvent::default()
            };
            EventToAppend {
                stored: stored.encode_to_vec().into(),
                due: Due::Now,
                ttl_ms: NonZeroU64::new(KEPT_MS),
                fire_if: None,
            }
        });
        AppendRequest {
            boundary: BoundaryHash::of(AUDIT_BOUNDARY),
            incarnation: EventId::new(self.state().settings.audit_incarnation).unwrap_or(EventId::MAX),
            events: events.collect(),
            idempotency: Some(Idempotency {
                key_hash: self.environment.random_id(),
                request_digest: [0; 32],
            }),
            context: None,
            checked: None,
            tracking: None,
            fence: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tidemark_proto::v1;

    use super::*;
    use crate::{
        config::{Address, Config, Engine},
        node::Node,
    };

    /// The runtime has one thread, so the node's own saves run only while the test waits.
    #[tokio::test]
    async fn a_save_that_is_cancelled_neither_loses_nor_repeats_a_record() {
        let listen = Address::new("127.0.0.1", 0);
        let node = Node::start(Config { engine: Engine::Memory, listen, ..Config::default() }).await.unwrap();
        node.recovered().await;
        let deadline = Instant::now() + Duration::from_secs(60);
        let level = v1::SetAccessRequest { audit: v1::AuditLevel::Changes.into(), ..Default::default() };
        node.api().set_access(level, deadline).await.unwrap();
        let access = node.api().access();
        access.refresh().await.unwrap();

        // One poll submits the first of two appends. Consensus has a thread of its own, and may answer both within that poll.
        // Then nothing was cancelled, and the test tries again with new records.
        let mut records = 0;
        let mut is_cancelled = false;
        while !is_cancelled {
            assert!(records < 5 * RECORDS_PER_SAVE, "a save never waits for its answers");
            for _ in 0..=RECORDS_PER_SAVE {
                records += 1;
                let name = records.to_string();
                access.record(Record { event_type: "Changed", name, ..Record::default() });
            }
            is_cancelled = access.flush_audit().now_or_never().is_none();
        }
        assert!(access.has_unsaved_audit());
        access.flush_audit().await;

        let read =
            v1::GetEventsRequest { boundary: AUDIT_BOUNDARY.into(), count: 5_000, ..Default::default() };
        assert_eq!(node.api().get_events(read, deadline).await.unwrap().events.len(), records);
    }

    #[test]
    fn a_flood_of_refusals_is_counted_and_leaves_room_for_changes() {
        let mut records = Records::default();
        let of = |event_type, name: usize| Record { event_type, name: name.to_string(), ..Record::default() };
        (0..20_000).for_each(|name| records.add(of("Refused", name)));
        records.add(of("Refused", 0));
        records.add(of("Changed", 0));
        let all: Vec<_> =
            records.take().into_iter().map(|(record, tally)| (record.event_type, tally.count)).collect();
        assert_eq!((all[0], &all[9_000..]), (("Refused", 2), &[("Changed", 1), ("RecordsLost", 11_000)][..]));
        assert!(records.take().is_empty());
    }
}
