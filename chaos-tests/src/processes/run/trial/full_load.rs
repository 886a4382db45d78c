//! As many appends as the cluster can take. Nothing is broken, so nothing may be reported.

use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::Instant;

use super::{Done, Trial, ballast::Ballast};
use crate::processes::Error;

const WRITERS: usize = 256;

const LASTS: Duration = Duration::from_secs(20);

impl Trial<'_> {
    pub(super) async fn full_load(&self, ballast: &Ballast) -> Result<Done, Error> {
        let until = Instant::now() + LASTS;
        let write = async || {
            let mut appends = 0_u64;
            while Instant::now() < until {
                self.client.save(ballast.small_append()).await?;
                appends += 1;
            }
            Ok::<_, Error>(appends)
        };
        let appends: u64 = try_join_all((0..WRITERS).map(|_| write())).await?.into_iter().sum();
        Ok(Done { what: format!("{appends} appends of {WRITERS} more writers"), delay: Duration::ZERO })
    }
}
