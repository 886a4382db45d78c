//! Keeps the state in memory equal to the rows.
//!
//! **Invariant**: each change is read from one view and takes effect at once, so no caller has a mix of rights that it never had.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    sync::Arc,
    time::Duration,
};

use prost::Message;
use tidemark_proto::{
    ApiError,
    record::{AccessRow, QuotaRow, RoleRow, StoredEvent, UserRow},
};
use tidemark_state_machine::{
    Fault,
    access::{Subject, rows},
    catalog::admin_hash,
    read,
};
use tidemark_storage::{Direction, KeyRange, Position, Snapshot, contract::Db, key};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::{AccessControl, credentials, state::Account};
use crate::convert::errors;

/// A read that failed is tried again after this long.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Callers that are refused cost a barrier this often at most.
const BARRIER_EVERY: Duration = Duration::from_millis(100);

/// How far the state can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Freshness {
    Unread,
    /// It is what this node had stored. Tokens may have been revoked while the node was down.
    Stored,
    /// It has caught up with a leader since the node started.
    CaughtUp,
}

/// What changed after a place in the catalog.
#[derive(Default)]
struct Changes {
    upto: Option<Position>,
    settings: AccessRow,
    users: BTreeMap<String, Option<Account>>,
    roles: Option<Vec<RoleRow>>,
    quotas: Option<Vec<QuotaRow>>,
}

impl AccessControl {
    pub(super) async fn follow(self: Arc<Self>) {
        let (mut changes, mut recovered) =
            (self.raft.catalog_changes(), Box::pin(self.raft.wait_for_recovery()));
        let mut freshness = Freshness::Stored;
        loop {
            changes.mark_unchanged();
            if self.refresh().await.is_err() {
                sleep(RETRY_PAUSE).await;
                continue;
            }
            self.freshness.send_if_modified(|known| std::mem::replace(known, freshness) != freshness);
            tokio::select! {
                biased;
                () = &mut recovered, if freshness == Freshness::Stored => freshness = Freshness::CaughtUp,
                changed = changes.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Waits until the state is this fresh.
    pub(super) async fn once(&self, wanted: Freshness, deadline: Instant) -> Result<(), ApiError> {
        if *self.freshness.borrow() >= wanted {
            return Ok(());
        }
        if wanted == Freshness::CaughtUp {
            self.reads.serving(deadline).await?;
        }
        let mut freshness = self.freshness.subscribe();
        timeout_at(deadline, freshness.wait_for(|known| *known >= wanted))
            .await
            .map(drop)
            .map_err(|_| self.reads.not_ready())
    }

    /// Takes over all changes that were acknowledged before the call.
    pub(crate) async fn catch_up(&self, deadline: Instant) -> Result<(), ApiError> {
        self.reads.serving(deadline).await?;
        self.raft.read_barrier(deadline).await.map_err(errors::barrier)?;
        self.refresh().await
    }

    /// As [`catch_up`](Self::catch_up), for callers that are not trusted yet: all who wait share one barrier.
    pub(crate) async fn catch_up_in_turn(&self, deadline: Instant) -> Result<(), ApiError> {
        let asked = Instant::now();
        let mut latest = timeout_at(deadline, self.barrier.lock()).await.map_err(|_| ApiError::NoQuorum)?;
        match *latest {
            Some(began) if began > asked => return Ok(()),
            Some(began) => sleep_until(deadline.min(began + BARRIER_EVERY)).await,
            None => {}
        }
        let began = Instant::now();
        self.catch_up(deadline).await?;
        *latest = Some(began);
        Ok(())
    }

    /// Takes over everything that is applied on this node by now.
    pub(crate) async fn refresh(&self) -> Result<(), ApiError> {
        let _reading = self.reading.lock().await;
        let (db, upto) = (self.raft.database(), self.state().upto);
        let read = self.environment.blocking(move || read_changes(&*db, upto)).await;
        let Some(changes) = read.map_err(|fault| errors::fault(&fault))? else { return Ok(()) };
        if let Some(quotas) = changes.quotas {
            self.router.write_path().quotas().replace(quotas);
        }
        let mut state = self.state.write();
        (state.upto, state.settings) = (changes.upto, changes.settings);
        if let Some(roles) = changes.roles {
            state.roles = roles.into_iter().map(|role| (role.name.clone(), Arc::new(role))).collect();
        }
        state.replace_users(changes.users);
        drop(state);
        self.freshness.send_modify(|_| {});
        Ok(())
    }
}

/// Everything if there is no place to begin `after`; nothing if the catalog ends there.
fn read_changes(db: &dyn Db, after: Option<Position>) -> Result<Option<Changes>, Fault> {
    let snapshot = &*db.snapshot()?;
    let admin = read::boundary(snapshot, admin_hash())?;
    let upto = admin.map(|admin| read::last(snapshot, &admin)).transpose()?.flatten();
    if upto == after && after.is_some() {
        return Ok(None);
    }
    let subjects = match after {
        Some(after) => subjects_after(snapshot, after)?,
        None => {
            let users = rows::users(snapshot)?.into_iter().map(|user| Some(Subject::User(user.name)));
            users.chain([Some(Subject::Role(String::new())), None]).collect()
        }
    };
    let mut changes = Changes { upto, settings: rows::settings(snapshot)?, ..Changes::default() };
    for subject in subjects {
        match subject {
            Some(Subject::User(name)) => {
                let account = rows::user(snapshot, &name)?.map(|user| account(snapshot, user)).transpose()?;
                changes.users.insert(name, account);
            }
            Some(Subject::Role(_)) if changes.roles.is_none() => changes.roles = Some(rows::roles(snapshot)?),
            // Below feature level 31, a boundary that is deleted loses its quota.
            Some(Subject::Quota(_)) | None if changes.quotas.is_none() => {
                changes.quotas = Some(rows::quotas(snapshot)?)
            }
            _ => {}
        }
    }
    Ok(Some(changes))
}

/// What the events after a position are about; nothing stands for boundaries.
fn subjects_after(snapshot: &dyn Snapshot, after: Position) -> Result<BTreeSet<Option<Subject>>, Fault> {
    let range = KeyRange::new(key::position_upper(admin_hash(), after), key::boundary_upper(admin_hash()));
    let (mut subjects, mut fault) = (BTreeSet::new(), None);
    snapshot.scan(&range, Direction::Ascending, &mut |key, value| {
        match StoredEvent::decode(value) {
            Ok(stored) => drop(subjects.insert(Subject::of(&stored))),
            Err(source) => {
                fault = Some(Fault::CorruptRow { table: "events", key: key.to_vec(), source: Some(source) })
            }
        }
        ControlFlow::Continue(())
    })?;
    fault.map_or(Ok(subjects), Err)
}

fn account(snapshot: &dyn Snapshot, mut user: UserRow) -> Result<Account, Fault> {
    // A backup without credentials has the user and not the hash.
    let password = credentials::password_hash(snapshot, &user.name)?.map(|stored| blake3::hash(&stored.0));
    user.has_password = password.is_some();
    let tokens = rows::tokens(snapshot, &user.name)?.into_iter().map(|token| {
        let hash = credentials::token_hash(snapshot, &user.name, token.id)?;
        Ok::<_, Fault>((token.id, (Arc::new(token), hash)))
    });
    Ok(Account { tokens: tokens.collect::<Result<_, _>>()?, user: Arc::new(user), password })
}
