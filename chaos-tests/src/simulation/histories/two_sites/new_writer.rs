//! Forces two races in which a writer could hide that objects have vanished.

use std::{collections::BTreeSet, path::Path};

use parking_lot::Mutex;
use rand::{SeedableRng, rngs::SmallRng};
use tidemark_proto::v1;
use tidemark_raft::archive::{Damage, Error, Plan, Policy, Tip, Wanted, Writer};
use tidemark_storage::{Engine, model::ModelEngine};

use super::{
    bucket::{BASES, Bucket, FAST},
    location::Location,
};
use crate::{
    simulation::{histories::site::SimulatedSite, run::in_simulated_time, trace::Trace},
    whole_history::{Record, Site},
};

/// With one name per page, a listing takes much longer than a record.
fn on_one_node(test: impl AsyncFnOnce(&Location<'_>, &Mutex<Bucket>)) {
    let simulation = async {
        let (bucket, record) = (Bucket::new(1), Record::default());
        let site = SimulatedSite::new(0, &BTreeSet::new(), &Trace::begin());
        let location = Location::new("east", site, &bucket, &mut SmallRng::seed_from_u64(0), &record);
        location.start();
        location.await_service().await.unwrap();
        test(&location, &bucket).await;
        Ok(())
    };
    in_simulated_time(0, Box::pin(simulation)).unwrap();
}

#[test]
fn a_flush_waits_until_the_first_listing_has_shown_that_the_base_is_missing() {
    on_one_node(async |location, bucket| {
        location.ask(v1::StartArchiveRequest::default()).await.unwrap();
        location.flush().await.unwrap();
        location.cut_power();
        bucket.lock().damage(BASES, 0, true).unwrap();
        location.connect(Some(20 * FAST));
        location.start();
        location.flush().await.unwrap();
        location.cut_power();

        let plan = Plan::new(&location.archive, Wanted::default()).await.unwrap();
        plan.run(ModelEngine::default().create(Path::new("/restored")).unwrap(), &drop).await.unwrap();
    });
}

#[test]
fn no_manifest_goes_into_an_archive_that_was_emptied_just_before() {
    on_one_node(async |Location { site, archive, .. }, bucket| {
        let raft = site.nodes().nodes[&1].running().unwrap().raft;
        let begin = |tip, epoch| Writer::begin(raft.clone(), archive.clone(), tip, "own".to_owned(), epoch);
        // It is not the cluster's policy, so `expire` has a manifest to write.
        let policy = Policy { keep_ms: 1_000, base_every_ms: 1_000 };
        let mut writer =
            begin(archive.take_over(Tip::default(), "own", policy).await.unwrap(), 1).await.unwrap();
        bucket.lock().objects.clear();

        for result in [begin(writer.tip().clone(), 2).await.map(drop), writer.expire().await] {
            assert!(matches!(result, Err(Error::Object { damage: Damage::Missing, .. })), "{result:?}");
        }
        assert!(bucket.lock().objects.is_empty());
    });
}
