use std::{collections::BTreeMap, io, ops::Bound, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream::BoxStream};
use parking_lot::Mutex;
use tidemark_proto::record::{ArchiveBase, ArchiveManifest, ArchiveRecord, ArchiveRow};
use tokio::time::{Instant, sleep};

use super::*;
use crate::environment::{SystemClock, SystemRandom};

const POLICY: Policy = Policy { keep_ms: 1, base_every_ms: 1 };

const LATENCY: Duration = Duration::from_millis(100);

/// An object that the caller may not read.
const REFUSED: Bytes = Bytes::from_static(b"refused");

/// With the size of a page, and how many of the next listings break off.
struct Objects(Mutex<BTreeMap<String, Bytes>>, usize, Mutex<u32>);

#[async_trait]
impl Store for Objects {
    async fn create(&self, name: &str, content: Bytes) -> io::Result<bool> {
        sleep(LATENCY).await;
        // As if each first response was lost.
        self.0.lock().entry(name.to_owned()).or_insert(content);
        Ok(false)
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        sleep(LATENCY).await;
        let object = self.0.lock().get(name).cloned();
        if object == Some(REFUSED) { Err(io::ErrorKind::PermissionDenied.into()) } else { Ok(object) }
    }

    async fn list(&self, folder: &str, after: &str) -> io::Result<BoxStream<'static, io::Result<String>>> {
        sleep(LATENCY).await;
        let (all, mut broken) = (self.0.lock(), self.2.lock());
        let later = all.range::<str, _>((Bound::Excluded(after), Bound::Unbounded)).map(|(name, _)| name);
        let mut page =
            Vec::from_iter(later.filter(|name| name.starts_with(folder)).take(self.1).cloned().map(Ok));
        page.reverse();
        page.extend((*broken > 0).then(|| Err(io::ErrorKind::UnexpectedEof.into())));
        *broken = broken.saturating_sub(1);
        Ok(futures::stream::iter(page).boxed())
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.0.lock().remove(name);
        Ok(())
    }
}

fn keys(digits: &str) -> Keys {
    Keys::parse(&String::from_iter(digits.chars().map(|digit| digit.to_string().repeat(64) + " # a key\n")))
        .unwrap()
}

fn objects(page: usize) -> Arc<Objects> {
    Arc::new(Objects(Mutex::default(), page, Mutex::default()))
}

async fn begun() -> (Archive, Tip) {
    begun_in(objects(2)).await
}

async fn begun_in(store: Arc<Objects>) -> (Archive, Tip) {
    let clock = Arc::new(SystemClock::default());
    let archive = Archive::new(store, Arc::new(keys("a")), clock, Arc::new(SystemRandom));
    let tip = archive.take_over(Tip::default(), "first", POLICY).await.unwrap();
    (archive, tip)
}

/// Two records. The index equals the time.
async fn add_base(archive: &Archive, tip: &mut Tip, clock_ms: u64, keep_from_ms: u64) {
    archive.append(tip, ArchiveRecord { clock_ms, index: clock_ms, ..tip.next() }).await.unwrap();
    let (mut manifest, timeline, record) = (tip.manifest.clone(), tip.timeline().id, tip.record.number);
    manifest.bases.push(ArchiveBase { timeline, record, clock_ms, index: clock_ms, ..Default::default() });
    tip::retire(&mut manifest, keep_from_ms);
    archive.append(tip, ArchiveRecord { manifest: Some(manifest), ..tip.next() }).await.unwrap();
    assert!(archive.tidy(tip, None).await.unwrap().is_none());
}

#[test]
fn an_object_opens_only_unchanged_under_its_name_with_any_of_the_keys() {
    let (id, object) = keys("ab").seal("name", b"content", &SystemRandom);
    assert_eq!(keys("ca").open("name", object.clone()).unwrap(), (id, "content".into()));
    assert!(matches!(keys("b").open("name", object.clone()), Err(Damage::Key(wanted)) if wanted == id));
    assert!(matches!(keys("a").open("other", object.clone()), Err(Damage::Altered)));
    for at in 0..object.len() {
        let mut changed = object.to_vec();
        changed[at] ^= 1;
        assert!(keys("a").open("name", changed.into()).is_err(), "{at}");
        assert!(keys("a").open("name", object.slice(..at)).is_err(), "{at}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_promotion_that_gets_an_expired_number_is_repeated_at_the_real_end() {
    let (archive, mut tip) = begun().await;
    add_base(&archive, &mut tip, 10, 0).await;
    let seen = tip.clone();
    add_base(&archive, &mut tip, 20, 20).await;
    let promoted = archive.promote(seen.clone(), [1; 16], &|_| Ok(())).await.unwrap().timeline();
    assert_eq!((promoted.first_record, promoted.promotion.unwrap().index), (6, 20));
    let rival = archive.promote(seen, [2; 16], &|_| Ok(())).await.unwrap_err();
    assert!(rival.to_string().contains("came first"), "{rival}");
}

#[tokio::test(start_paused = true)]
async fn a_superseded_writer_collides_even_after_its_timeline_has_expired() {
    let (archive, mut old) = begun().await;
    add_base(&archive, &mut old, 10, 0).await;
    let mut new = archive.take_over(old.clone(), "second", POLICY).await.unwrap();
    add_base(&archive, &mut new, 20, 20).await;
    assert!(archive.record(old.record.number).await.is_err());
    let next = old.next();
    assert!(matches!(archive.append(&mut old, next).await, Err(Error::Overtaken)));
}

#[tokio::test(start_paused = true)]
async fn exactly_the_times_within_the_windows_can_be_restored() {
    let (archive, mut tip) = begun().await;
    for clock_ms in [10, 20, 30] {
        add_base(&archive, &mut tip, clock_ms, 25).await;
    }
    let gap = ArchiveRecord { manifest: Some(tip.broken_off()), ..tip.next() };
    archive.append(&mut tip, gap).await.unwrap();
    assert!(Plan::new(&archive, Wanted::default()).await.is_err(), "an earlier state is not the latest");
    add_base(&archive, &mut tip, 50, 25).await;
    for ms in 0..60 {
        let plan = Plan::new(&archive, Wanted { stop: Stop::Until(ms), ..Wanted::default() }).await;
        assert_eq!(plan.is_ok(), (20..=30).contains(&ms) || ms == 50, "{ms}");
    }
    assert_eq!(tip.report().gaps, 1);
    assert_eq!([tip.expiring(29), tip.expiring(50)], [vec![], vec![tip.windows()[0]]]);
}

#[tokio::test(start_paused = true)]
async fn a_day_of_records_delays_neither_a_returning_node_nor_a_take_over() {
    let store = objects(1_000);
    let (archive, mut old) = begun_in(Arc::clone(&store)).await;
    add_base(&archive, &mut old, 10, 0).await;
    let row = ArchiveRow {
        timeline: 1,
        token: old.timeline().token,
        report: Some(old.report()),
        ..Default::default()
    };
    let mut new = archive.take_over(old, "second", POLICY).await.unwrap();
    for number in 5..=86_400 {
        // Reading one of the others would fail.
        if [1_003, 86_400].contains(&number) {
            new.record.number = number - 1;
            let next = new.next();
            archive.append(&mut new, next).await.unwrap();
        } else {
            store.0.lock().insert(record::name(number), Bytes::new());
        }
    }
    let began = Instant::now();
    let fate = archive.tip_for("first", &row).await.unwrap().check_owner("first", &row);
    assert!(matches!(fate, Err(Error::Superseded(2))));
    assert_eq!(began.elapsed(), 3 * LATENCY);
    let third = archive.take_over(archive.tip(0).await.unwrap(), "third", POLICY).await.unwrap();
    assert_eq!(third.timeline().first_record, 86_401);
    assert!(began.elapsed() < 30 * LATENCY, "{:?}", began.elapsed());
    *store.2.lock() = u32::MAX;
    assert_eq!(archive.tip_for("first", &row).await.unwrap().timeline().id, 2, "also without a listing");
    let stale = Archive::new(
        Arc::<Objects>::clone(&store),
        Arc::new(keys("b")),
        Arc::clone(&archive.clock),
        Arc::new(SystemRandom),
    );
    assert!(matches!(stale.tip_for("first", &row).await, Err(Error::Object { damage: Damage::Key(_), .. })));
    store.0.lock().insert(record::name(4), REFUSED);
    assert!(
        matches!(archive.tip_for("first", &row).await, Err(Error::Store { action, .. }) if action != "list")
    );
}

#[tokio::test(start_paused = true)]
async fn the_end_is_found_across_holes_other_names_and_broken_listings() {
    for page in [1, 3, 1_000] {
        let store = objects(page);
        let (archive, _) = begun_in(Arc::clone(&store)).await;
        for last in (2..90).filter(|number| number % 30 < 20) {
            store.0.lock().extend(
                [record::name(last), record::name(last + 1) + ".tmp"].map(|name| (name, Bytes::new())),
            );
            for recent in [0, last / 2, last, last + 5] {
                *store.2.lock() = 2;
                assert_eq!(archive.last_number(recent).await.unwrap(), last, "{page} {recent}");
            }
        }
    }
}

#[test]
fn a_wrong_clock_neither_deletes_young_bases_nor_keeps_old_ones() {
    const DAY_MS: u64 = 86_400_000;
    for (days, today, oldest) in [
        (&[1, 2, 3, 4, 5, 6, 7, 8, 9][..], 9, 2),
        (&[1, 2, 3, 368], 368, 1),
        (&[1, 2, 3, 368, 4, 5, 6, 7, 8, 9], 9, 2),
        (&[368, 4, 6, 8, 10], 11, 4),
        (&[5, 6, 7], 0, 5),
    ] {
        let bases =
            days.iter().map(|day| ArchiveBase { clock_ms: day * DAY_MS, ..Default::default() }).collect();
        let mut manifest =
            ArchiveManifest { bases, keep_ms: 7 * DAY_MS, base_every_ms: DAY_MS, ..Default::default() };
        tip::expire(&mut manifest, today * DAY_MS);
        assert_eq!(manifest.bases[0].clock_ms / DAY_MS, oldest, "{days:?}");
    }
}
