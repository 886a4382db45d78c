//! The credential of one call, which is checked when the call begins and for as long as it lasts.

use std::{
    net::IpAddr,
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use futures::{
    FutureExt, Stream, StreamExt,
    stream::{BoxStream, poll_fn},
};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    record::{AccessMode, AuditLevel, Right},
};
use tidemark_state_machine::access::grant::BOUNDARY_RIGHTS;
use tidemark_state_machine::seeded;
use tokio::{
    sync::{OwnedSemaphorePermit, watch},
    time::{Instant, timeout},
};

use super::{
    AccessControl, Need,
    audit::Record,
    caller::Caller,
    credentials::Credential,
    refresh::Freshness,
    refusals::Refusal,
    requirement::{Lack, Rule},
    state::Unknown,
};

/// How long a caller without any credentials waits for a barrier, which shows whether the mode has just changed.
const ANONYMOUS_PATIENCE: Duration = Duration::from_secs(1);

/// A stream that would be refused is listed this often, so that an old one does not go unnoticed.
const LISTED_EVERY: Duration = Duration::from_secs(600);

/// What a client calls when it connects, even to log in.
const DISCOVERY: [&str; 2] = ["Cluster.GetClusterInfo", "EventStore.GetServerInfo"];

type PollCall<'c> = dyn FnMut(&mut Context<'_>) -> Poll<Result<(), ApiError>> + Send + 'c;

tokio::task_local! {
    static CALL: Pass;
}

/// Who makes the call that this task serves, as metadata of an event. Empty in a program that embeds the node.
pub(crate) fn author() -> Bytes {
    let of = |pass: &Pass| {
        let caller = pass.caller().unwrap_or_default();
        json!({"by": caller.name(), "shown": caller.shown(), "host": pass.host()}).to_string().into()
    };
    CALL.try_with(of).unwrap_or_default()
}

/// The caller of the call that this task serves, if answers must leave out what it may not see. Nothing in a program that embeds the node.
pub(crate) fn restricted_caller() -> Option<Caller> {
    CALL.try_with(Pass::restricted).ok().flatten()
}

/// Whether the caller of the call that this task serves is unrestricted, or [has `right`](Caller::may).
pub(crate) fn caller_may(right: Right, boundary: &str, name: Option<&str>) -> bool {
    restricted_caller().is_none_or(|caller| caller.may(right, boundary, name))
}

/// What one call has shown, and where it comes from.
#[derive(Clone)]
pub(crate) struct Pass {
    access: Arc<AccessControl>,
    credential: Credential,
    pub(super) host: Option<IpAddr>,
    /// It began before the node had caught up.
    is_early: bool,
}

/// What the state says about a call.
struct Verdict {
    caller: Result<Caller, Unknown>,
    lack: Option<Lack>,
    mode: AccessMode,
    audit: AuditLevel,
}

impl Verdict {
    fn refuses(&self) -> Option<Lack> {
        self.lack.filter(|_| self.mode == AccessMode::Enforced)
    }
}

impl Pass {
    pub(super) fn new(access: Arc<AccessControl>, credential: Credential, host: Option<IpAddr>) -> Self {
        let is_early = *access.freshness.borrow() < Freshness::CaughtUp;
        Self { access, credential, host, is_early }
    }

    /// Who calls, by what the node knows now.
    pub(crate) fn caller(&self) -> Result<Caller, Unknown> {
        self.access.state().caller(&self.credential, self.access.now_ms())
    }

    /// The caller, if lists must leave out what it may not see.
    pub(crate) fn restricted(&self) -> Option<Caller> {
        let caller = (self.access.mode() == AccessMode::Enforced).then(|| self.caller().unwrap_or_default());
        caller.filter(|caller| !caller.may(Right::Admin, "", None))
    }

    pub(super) fn host(&self) -> String {
        self.host.map(|host| host.to_string()).unwrap_or_default()
    }

    /// Whether the call may go on without waiting. If not, [`check_anew`](Self::check_anew) decides.
    pub(crate) fn allows_at_once(&self, need: &Need<'_>) -> bool {
        let verdict = self.verdict(need);
        let allows = verdict.refuses().is_none() && !self.must_catch_up(need, &verdict);
        allows && self.conclude(need, &verdict).is_ok()
    }

    /// Fails unless the call may go on. What was granted through another node a moment ago counts.
    pub(crate) async fn check(&self, need: &Need<'_>, deadline: Instant) -> Result<(), ApiError> {
        if self.allows_at_once(need) { Ok(()) } else { Box::pin(self.check_anew(need, deadline)).await }
    }

    /// Decides about a call that was not allowed at once. Each wait may change the verdict.
    pub(crate) async fn check_anew(&self, need: &Need<'_>, deadline: Instant) -> Result<(), ApiError> {
        let mut verdict = self.verdict(need);
        if self.must_catch_up(need, &verdict) {
            self.access.once(Freshness::CaughtUp, deadline).await?;
            verdict = self.verdict(need);
        }
        match (verdict.refuses(), &self.credential) {
            (None | Some(Lack::Credentials(Unknown::Expired)), _) => return self.conclude(need, &verdict),
            (Some(_), Credential::Nothing | Credential::Invalid) => {
                // Without a quorum it is still true that there are no valid credentials.
                let _ = self.access.catch_up_in_turn(deadline.min(Instant::now() + ANONYMOUS_PATIENCE)).await;
            }
            (Some(_), _) => self.access.catch_up_in_turn(deadline).await?,
        }
        self.conclude(need, &self.verdict(need))
    }

    /// A node that was down may have missed a revocation, or the mode. Where it does not enforce, local reads go on without a
    /// quorum.
    fn must_catch_up(&self, need: &Need<'_>, verdict: &Verdict) -> bool {
        self.is_early
            && !matches!(self.credential, Credential::AdminToken)
            && (verdict.mode == AccessMode::Enforced || need.changes())
            && *self.access.freshness.borrow() < Freshness::CaughtUp
    }

    fn verdict(&self, need: &Need<'_>) -> Verdict {
        let state = self.access.state();
        let mode = if need.in_every_mode { AccessMode::Enforced } else { self.access.mode_in(&state) };
        let (is_open, audit) = (mode == AccessMode::Open, state.audit());
        let caller = if is_open && audit != AuditLevel::Use {
            // Nothing asks who it is, and each save comes here.
            Ok(Caller::default())
        } else {
            state.caller(&self.credential, self.access.now_ms())
        };
        let lack = if is_open { None } else { need.lacked_by(&caller) };
        Verdict { caller, lack, mode, audit }
    }

    /// Records a verdict that stands.
    fn conclude(&self, need: &Need<'_>, verdict: &Verdict) -> Result<(), ApiError> {
        self.access.audit.check_open()?;
        if let Some(lack) = verdict.lack.filter(|_| need.rule != Rule::Opening || verdict.refuses().is_some())
        {
            self.list(need, verdict, lack);
        }
        if let Some(lack) = verdict.refuses() {
            return Err(need.refusal(lack));
        }
        if verdict.audit == AuditLevel::Use {
            self.access.audit.used(&verdict.caller.clone().unwrap_or_default(), need);
        }
        Ok(())
    }

    fn list(&self, need: &Need<'_>, verdict: &Verdict, lack: Lack) {
        // The client goes on, and either logs in or makes a call that is listed.
        if matches!(self.credential, Credential::Nothing) && DISCOVERY.contains(&need.rpc) {
            return;
        }
        let (access, let_through) = (&self.access, verdict.refuses().is_none());
        let reason = match lack {
            _ if let_through => "let_through",
            Lack::Credentials(_) => "unauthenticated",
            Lack::OneOf(_) => "permission_denied",
        };
        access.refusals_total.get_or_create(&[("reason", reason)]).inc();
        let caller = verdict.caller.as_ref().map_or_else(|_| "unknown".to_owned(), Caller::describe);
        let boundary = need.short_boundary().to_owned();
        let refusal =
            Refusal { rpc: need.rpc, boundary, caller, host: self.host(), why: lack.describe(), let_through };
        access.refusals.add(refusal, access.now_ms());
        if !let_through {
            let mut record = Record::of_call("Refused", verdict.caller.as_ref().ok(), self, need);
            if matches!(lack, Lack::Credentials(_)) {
                // Strangers choose these names, and could fill the disks with a record for each.
                (record.boundary, record.name) = Default::default();
            }
            access.record(Record { why: lack.describe(), ..record });
        }
    }

    /// Runs the call that was admitted with `need`. Changes of the catalog name its caller, and the audit hears of the others.
    pub(crate) async fn attend<R: Send>(
        &self,
        need: Need<'_>,
        call: impl Future<Output = Result<R, ApiError>> + Send,
    ) -> Result<R, ApiError> {
        let (mut call, mut response) = (pin!(call), None);
        let mut poll = |context: &mut Context<'_>| {
            response = Some(ready!(call.as_mut().poll(context))?);
            Poll::Ready(Ok(()))
        };
        self.attend_polled(need, &mut poll).await?;
        Ok(response.expect("the call has succeeded"))
    }

    /// The part of [`attend`](Self::attend) that is compiled once for all RPCs.
    async fn attend_polled(&self, need: Need<'_>, poll: &mut PollCall<'_>) -> Result<(), ApiError> {
        let caller = need.is_audited.then(|| self.caller().unwrap_or_default());
        let answer = CALL.scope(self.clone(), std::future::poll_fn(poll)).await;
        if self.is_early && !need.changes() && !need.in_every_mode {
            // It may have waited for the node to catch up, and have read what came after access was enforced.
            Box::pin(self.access.refresh()).await?;
            self.verdict(&need).refuses().map_or(Ok(()), |lack| Err(need.refusal(lack)))?;
        }
        match answer {
            Ok(()) | Err(ApiError::OutcomeUnknown { .. }) if need.is_audited => {
                let why = if answer.is_ok() { "" } else { "the outcome is unknown" }.to_owned();
                self.access
                    .record(Record { why, ..Record::of_call("Changed", caller.as_ref(), self, &need) });
                answer
            }
            Err(ApiError::InvalidRequest { ref field, .. }) if self.manages_without_reading(&need) => {
                // The refusal may tell whether an event matches, or has a name.
                let why = format!("invalid {field:.64}");
                self.access.record(Record {
                    why,
                    ..Record::of_call("Refused", self.caller().ok().as_ref(), self, &need)
                });
                answer
            }
            Err(ApiError::BoundaryHashCollision { boundary, other }) => {
                let is_hidden = self.restricted().is_some_and(|caller| {
                    !BOUNDARY_RIGHTS.iter().any(|right| caller.may(*right, &other, None))
                });
                Err(ApiError::BoundaryHashCollision {
                    boundary,
                    other: if is_hidden { "(not shown)".to_owned() } else { other },
                })
            }
            answer => answer,
        }
    }

    fn manages_without_reading(&self, need: &Need<'_>) -> bool {
        need.rights() == [Right::Manage]
            && self.restricted().is_some_and(|caller| !caller.may(Right::Read, &need.boundary, None))
    }

    /// Waits until the caller lacks what it needs, and gives what it is told.
    pub(crate) async fn refused(self, need: Need<'static>) -> ApiError {
        let (mut changes, mut listed) = (self.access.freshness.subscribe(), Instant::now());
        let mut was_lacking = self.verdict(&need).lack.is_some();
        loop {
            let verdict = self.verdict(&need);
            let is_due = !was_lacking || listed.elapsed() >= LISTED_EVERY || verdict.refuses().is_some();
            was_lacking = verdict.lack.is_some();
            if was_lacking && is_due && !seeded!(StreamsOutliveRights) {
                listed = Instant::now();
                if let Err(refusal) = self.conclude(&need, &verdict) {
                    return refusal;
                }
            }
            self.next_change(&verdict, &mut changes).await;
        }
    }

    /// Waits until the state changes, the credential expires, or it is time to list the call again.
    async fn next_change(&self, verdict: &Verdict, changes: &mut watch::Receiver<Freshness>) {
        let expires_at_ms = verdict.caller.as_ref().ok().and_then(|caller| caller.expires_at_ms);
        let left = expires_at_ms.map(|at| Duration::from_millis(at.saturating_sub(self.access.now_ms())));
        // The sender lives as long as `self`.
        let _ = timeout(left.map_or(LISTED_EVERY, |left| left.min(LISTED_EVERY)), changes.changed()).await;
    }

    /// As [`refused`](Self::refused), for the other half of a stream: it records nothing.
    pub(crate) async fn lost(self, need: Need<'static>) -> ApiError {
        let mut changes = self.access.freshness.subscribe();
        loop {
            let verdict = self.verdict(&need);
            if let Some(lack) = verdict.refuses() {
                return need.refusal(lack);
            }
            self.next_change(&verdict, &mut changes).await;
        }
    }

    /// Records the refusal of a call that ends before [`refused`](Self::refused) has woken up.
    pub(crate) fn record_refusal(&self, need: &Need<'_>) {
        let verdict = self.verdict(need);
        verdict.refuses().into_iter().for_each(|lack| self.list(need, &verdict, lack));
    }

    /// The items of `stream` while the caller has what it needs, then the refusal. `held` goes with the stream.
    pub(crate) fn guard<T: Send + 'static>(
        &self,
        need: Need<'static>,
        stream: impl Stream<Item = Result<T, ApiError>> + Send + Unpin + 'static,
        held: impl Send + 'static,
    ) -> BoxStream<'static, Result<T, ApiError>> {
        let mut running = Some((self.clone().refused(need).boxed(), stream, held));
        let guarded = poll_fn(move |context| {
            let Some((refused, stream, _)) = &mut running else { return Poll::Ready(None) };
            let Poll::Ready(refusal) = refused.poll_unpin(context) else {
                return Pin::new(stream).poll_next(context);
            };
            running = None;
            Poll::Ready(Some(Err(refusal)))
        });
        guarded.boxed()
    }

    /// One of the node's places for subscriptions and consumers.
    pub(crate) fn subscriber_place(&self) -> Result<OwnedSemaphorePermit, ApiError> {
        Arc::clone(&self.access.subscriptions).try_acquire_owned().map_err(|_| {
            let maximum = self.access.options.subscriptions_max.unwrap_or_default() as u64;
            ApiError::full("subscriptions", maximum, maximum + 1)
        })
    }
}
