use std::{collections::BTreeMap, io, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream::BoxStream};
use parking_lot::Mutex;
use tidemark_proto::record::{ArchiveBase, ArchiveRecord};

use super::*;
use crate::environment::{SystemClock, SystemRandom};

const POLICY: Policy = Policy { keep_ms: 1, base_every_ms: 1 };

#[derive(Default)]
struct Objects(Mutex<BTreeMap<String, Bytes>>);

#[async_trait]
impl Store for Objects {
    async fn create(&self, name: &str, content: Bytes) -> io::Result<bool> {
        // As if each first response was lost.
        self.0.lock().entry(name.to_owned()).or_insert(content);
        Ok(false)
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        Ok(self.0.lock().get(name).cloned())
    }

    async fn list(&self, folder: &str, after: &str) -> io::Result<BoxStream<'static, io::Result<String>>> {
        let mut names = Vec::from_iter(self.0.lock().keys().rev().cloned());
        names.retain(|name| name.starts_with(folder) && **name > *after);
        Ok(futures::stream::iter(names).map(Ok).boxed())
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

async fn begun() -> (Archive, Tip) {
    let (store, clock) = (Arc::new(Objects::default()), Arc::new(SystemClock::default()));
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

#[tokio::test]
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

#[tokio::test]
async fn a_superseded_writer_collides_even_after_its_timeline_has_expired() {
    let (archive, mut old) = begun().await;
    add_base(&archive, &mut old, 10, 0).await;
    let mut new = archive.take_over(old.clone(), "second", POLICY).await.unwrap();
    add_base(&archive, &mut new, 20, 20).await;
    assert!(archive.record(old.record.number).await.is_err());
    let next = old.next();
    assert!(matches!(archive.append(&mut old, next).await, Err(Error::Overtaken)));
}

#[tokio::test]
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
