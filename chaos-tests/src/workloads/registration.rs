//! Unique names: all clients try to register the same name at the same moment, which succeeds only if it is free. The
//! owner may release it, and then the clients contend again.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tokio::time::Instant;

use super::{Nodes, attempts::Caller, saves::Save};
use crate::history::{History, Query, SeenEvent, Tag};

/// All clients begin to contend at multiples of this.
const ROUND: Duration = Duration::from_millis(400);

/// The number of rounds in which they contend for the same name.
const ROUNDS_OF_NAME: u128 = 5;

pub(super) const NAME_KEY: &str = "name";
const OWNER_KEY: &str = "owner";
const REGISTERED: &str = "NameRegistered";
const RELEASED: &str = "NameReleased";

/// An event about a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) name: String,
    /// Who has it, or had it.
    pub(crate) owner: String,
    /// Otherwise it was given back.
    pub(crate) is_registered: bool,
}

impl Claim {
    /// What an event says about a name; nothing: it is about something else.
    pub(crate) fn of(event: &SeenEvent) -> Option<Self> {
        let is_registered = match event.facts.event_type.as_str() {
            REGISTERED => true,
            RELEASED => false,
            _ => return None,
        };
        let text = |key: &str| event.facts.fields.get(key).cloned().unwrap_or_default();
        Some(Self { name: text(NAME_KEY), owner: text(OWNER_KEY), is_registered })
    }

    /// What the event says.
    pub(crate) fn texts(&self) -> (&'static str, [(&'static str, String); 2]) {
        let event_type = if self.is_registered { REGISTERED } else { RELEASED };
        (event_type, [(NAME_KEY, self.name.clone()), (OWNER_KEY, self.owner.clone())])
    }
}

/// A client that wants names.
pub struct RegistrationClient<N> {
    /// What it calls itself.
    owner: String,
    nodes: N,
    boundary: String,
    random: SmallRng,
    caller: Caller<N>,
    claims: u64,
}

impl<N: Nodes> RegistrationClient<N> {
    /// A client that records what it sees in `history`. Its id must be unique.
    pub fn new(id: u64, seed: u64, nodes: N, boundary: &str, history: Arc<Mutex<History>>) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let caller = Caller::new(id, random.random(), nodes.clone(), history);
        let (owner, boundary) = (format!("owner-{id}"), boundary.to_owned());
        Self { owner, nodes, boundary, random, caller, claims: 0 }
    }

    /// Works until `until`.
    pub async fn run(mut self, until: Instant) {
        while Instant::now() < until {
            let passed = self.nodes.now().as_nanos();
            let round = passed / ROUND.as_nanos() + 1;
            let pause = u64::try_from(round * ROUND.as_nanos() - passed).expect("a round is short");
            tokio::time::sleep(Duration::from_nanos(pause)).await;
            self.contend(format!("name-{}", round / ROUNDS_OF_NAME)).await;
        }
    }

    async fn contend(&mut self, name: String) {
        let query = Query(vec![vec![Tag { key: NAME_KEY.to_owned(), value: name.clone() }]]);
        let Some(newest) = self.caller.newest(&self.boundary, query).await else { return };
        let registered = newest.event.as_ref().and_then(Claim::of).filter(|claim| claim.is_registered);
        let is_registered = match registered {
            None => true,
            Some(claim) if claim.owner == self.owner && self.random.random_bool(0.7) => false,
            Some(_) => return,
        };
        self.claims += 1;
        let event_id = format!("claim-{}-{}", self.owner, self.claims);
        let (event_type, texts) = Claim { name, owner: self.owner.clone(), is_registered }.texts();
        let event = super::saves::event(event_id.clone(), event_type, &texts);
        self.caller.settle(&Save::new(&self.boundary, vec![event], vec![newest.observation], event_id)).await;
    }
}
