//! The shop moves to the other site and back: as planned, after a disaster, or to an earlier state.

use std::collections::BTreeSet;

use super::{Done, Shop};
use crate::whole_history::{Feature, Record, Sites};

const MOVES: u32 = 2;

/// Between two moves, and between a backup and its use.
const ACTIONS: u32 = 6;

/// Plays the history of `seed` on `sites`, which must be empty.
///
/// # Errors
///
/// If a valid request is refused, or no site recovers.
pub async fn play_on_two_sites(
    seed: u64,
    mut features: BTreeSet<Feature>,
    sites: &mut impl Sites,
    record: &Record,
) -> Result<(), String> {
    // Every restore is a move here.
    features.remove(&Feature::Restores);
    let mut shop = Shop::new(seed, features, sites, record);
    shop.open().await?;
    for _ in 0..MOVES {
        shop.trade().await?;
        Box::pin(shop.change_site()).await?;
    }
    shop.act(ACTIONS).await?;
    shop.close().await
}

impl<S: Sites> Shop<'_, S> {
    async fn trade(&mut self) -> Done {
        if self.chance(0.3) {
            self.site.disturb();
        }
        self.act(ACTIONS).await?;
        if self.draws(Feature::Erasure, 0.7) { self.forget().await } else { Ok(()) }
    }

    async fn change_site(&mut self) -> Done {
        match self.within(0..10) {
            0..4 => {
                self.list().await?;
                self.site.fail_over().await?;
            }
            4..7 => {
                // The backup only marks the state that the archive has.
                self.back_up().await?;
                self.site.isolate().await?;
                self.trade().await?;
                let undone = self.go_back(async |sites, _| sites.fail_over().await).await?;
                self.replay(undone).await?;
            }
            _ => {
                self.back_up().await?;
                self.trade().await?;
                let mut undone = self.go_back(async |sites, file| sites.restore(file).await).await?;
                if self.chance(0.3) {
                    self.replay(std::mem::take(&mut undone)).await?;
                }
                self.site.take_over().await?;
                self.replay(undone).await?;
            }
        }
        self.list().await.map(drop)
    }
}
