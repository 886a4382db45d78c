//! A shop and its operator. They take one action at a time, and repeat each request until its outcome is known. Meanwhile
//! faults happen, events come due or expire, and retention runs. Some actions race several requests.

mod appends;
mod calls;
mod copies;
mod definitions;
mod moves;
mod names;
mod privacy;
mod readers;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    ops::Range,
    time::Duration,
};

use futures::future::LocalBoxFuture;
use rand::{RngExt, SeedableRng, rngs::SmallRng, seq::IndexedRandom};
use tidemark_proto::v1;
use tokio::time::sleep;

pub use self::moves::play_on_two_sites;
use self::{calls::User, copies::Backup, names::Names};
use super::{
    Feature, Record, Site,
    planted::Customer,
    record::{Id, Reader, Release, Step},
};

const ACTIONS: u32 = 50;

/// The longest delay, time to live and age limit.
const TIME_MAX_MS: u32 = 2_000;

/// Retention runs once a second.
const TRIM: Duration = Duration::from_millis(1_100);

/// An error is a response that the workload cannot go on with.
type Done<T = ()> = Result<T, String>;

type Action<S> = for<'a, 'r> fn(&'a mut Shop<'r, S>) -> LocalBoxFuture<'a, Done>;

/// Plays the history of `seed` on `site`, which must be empty.
///
/// # Errors
///
/// If a valid request is refused, or the site does not recover.
pub async fn play(
    seed: u64,
    features: BTreeSet<Feature>,
    site: &mut impl Site,
    record: &Record,
) -> Result<(), String> {
    let mut shop = Shop::new(seed, features, site, record);
    shop.open().await?;
    shop.act(ACTIONS).await?;
    shop.close().await
}

struct Shop<'r, S> {
    site: &'r mut S,
    record: &'r Record,
    features: BTreeSet<Feature>,
    names: Names,
    random: RefCell<SmallRng>,
    admin: User,
    /// Gives all commands that need only `MANAGE`.
    manager: User,
    last_number: Cell<Id>,
    /// A customer who is erased never returns.
    customers: [Customer; 3],
    /// The customers and items for which the new names may be stored.
    written_anew: RefCell<BTreeSet<(Customer, u32)>>,
    backup: Option<Backup>,
    setup: Setup,
}

/// What the operator has set up, and a restore takes back.
#[derive(Clone, Default)]
struct Setup {
    boundary: String,
    /// They run side by side. The last one is the newest.
    releases: Vec<Release>,
    mode: v1::SchemaMode,
    indexes: BTreeSet<&'static str>,
    groups: BTreeSet<Reader>,
    has_subscriber: bool,
}

impl<'r, S: Site> Shop<'r, S> {
    fn new(seed: u64, features: BTreeSet<Feature>, site: &'r mut S, record: &'r Record) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let admin = User { token: site.admin_token(), may_read: true };
        Self {
            names: Names::draw(&mut random),
            random: RefCell::new(random),
            manager: admin.clone(),
            admin,
            site,
            record,
            features,
            last_number: Cell::new(2),
            customers: [0, 1, 2],
            written_anew: RefCell::default(),
            backup: None,
            setup: Setup { boundary: "shop".to_owned(), releases: vec![Release::Old], ..Setup::default() },
        }
    }

    async fn open(&mut self) -> Done {
        let definition = Some(v1::BoundaryDefinition { name: self.boundary(), ..Default::default() });
        self.manage(v1::CreateBoundaryRequest { definition, wait_ms: None }).await?;
        self.list().await?;
        if self.has(Feature::Grants) {
            self.enforce_access().await?;
        }
        if self.has(Feature::Schemas) || self.has(Feature::Renames) {
            self.declare(Release::Old).await?;
        }
        if self.draws(Feature::Schemas, 0.6) {
            self.change_mode().await?;
        }
        if self.draws(Feature::Retention, 0.6) {
            self.change_retention().await?;
        }
        self.site.calm().await
    }

    async fn act(&mut self, count: u32) -> Done {
        use Feature::*;
        let actions: [(&[Feature], u32, Action<S>); 18] = [
            (&[], 20, |shop| Box::pin(shop.append_any())),
            (&[], 2, |shop| Box::pin(shop.project())),
            (&[Conditions], 8, |shop| Box::pin(shop.race())),
            (&[Conditions, Schemas], 4, |shop| Box::pin(shop.slip())),
            (&[Indexes], 3, |shop| Box::pin(shop.toggle_index())),
            (&[Schemas], 3, |shop| Box::pin(shop.change_mode())),
            (&[Schemas, Erasure], 1, |shop| Box::pin(shop.quote_in_schema())),
            (&[Renames], 5, |shop| Box::pin(shop.deploy())),
            (&[Delays], 2, |shop| Box::pin(shop.change_schedule())),
            (&[Groups], 8, |shop| Box::pin(shop.use_group())),
            (&[Groups, GroupChanges], 8, |shop| Box::pin(shop.change_group())),
            (&[Retention], 3, |shop| Box::pin(shop.change_retention())),
            (&[Erasure], 3, |shop| Box::pin(shop.forget())),
            (&[Grants], 2, |shop| Box::pin(shop.admit_guest())),
            (&[Snapshots], 2, |shop| Box::pin(shop.send_snapshot())),
            (&[Transfers], 2, |shop| Box::pin(shop.transfer())),
            (&[Restores], 4, |shop| Box::pin(shop.back_up_or_restore())),
            (&[Erasure], 1, |shop| Box::pin(shop.look_around(&shop.admin))),
        ];
        let drawn =
            Vec::from_iter(actions.iter().filter(|(needs, ..)| needs.iter().all(|need| self.has(*need))));
        for _ in 0..count {
            if self.chance(0.02) {
                self.site.disturb();
            }
            let chosen = drawn.choose_weighted(self.random.get_mut(), |(_, weight, _)| *weight);
            let (needs, _, action) = chosen.expect("some actions need no feature");
            let changes_events = matches!(needs, [Retention | Erasure | Transfers | Restores]);
            let decides = self.draws(Conditions, if changes_events { 1.0 } else { 0.1 });
            let view = if decides { self.read_optimistically().await? } else { None };
            action(self).await?;
            if let Some((release, view)) = view {
                self.decide_on(release, &view).await?;
            }
            sleep(Duration::from_millis(self.within(0..100).into())).await;
        }
        Ok(())
    }

    /// Passes every due time, drains the readers, trims and scrubs.
    async fn close(&mut self) -> Done {
        self.site.calm().await?;
        while !self.list().await?.scheduled.is_empty() {
            sleep(TRIM).await;
        }
        self.drain().await?;
        self.list().await?;
        self.record.note(Step::Drained);
        let resume = v1::ChangeBoundaryRequest {
            name: self.boundary(),
            paused: Some(false),
            confirm: true,
            ..Default::default()
        };
        self.manage(resume).await?;
        sleep(Duration::from_millis(TIME_MAX_MS.into()) + TRIM).await;
        self.scrub().await?;
        self.list().await?;
        self.look_around(&self.admin).await
    }

    fn boundary(&self) -> String {
        self.setup.boundary.clone()
    }

    fn newest_release(&self) -> Release {
        self.setup.releases.last().copied().unwrap_or(Release::Old)
    }

    fn next_number(&self) -> u32 {
        self.last_number.update(|last| last + 1);
        self.last_number.get()
    }

    fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    fn draws(&self, feature: Feature, share: f64) -> bool {
        self.has(feature) && self.chance(share)
    }

    fn chance(&self, share: f64) -> bool {
        self.random.borrow_mut().random_bool(share)
    }

    fn within(&self, range: Range<u32>) -> u32 {
        self.random.borrow_mut().random_range(range)
    }

    fn one_of<T: Copy>(&self, choices: &[T]) -> T {
        *choices.choose(&mut *self.random.borrow_mut()).expect("there is a choice")
    }
}
