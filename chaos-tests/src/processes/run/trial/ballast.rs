//! A boundary for the large appends of one trial. It is deleted afterwards, so that later snapshots do not grow.

use std::time::Duration;

use futures::TryStreamExt;
use rand::{RngExt, rngs::SmallRng};
use tidemark_client::{Client, EventToSave, SaveRequest, v1};

use crate::processes::{Error, boundaries::wait_active};

/// The text of one event. It fits the smallest limits of a run, and does not fit into a packet.
const TEXT_BYTES: usize = 15_000;

/// An event counts for less than this against the limit of an append.
pub(super) const EVENT_BYTES: u64 = TEXT_BYTES as u64 + 200;

const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

pub(super) struct Ballast {
    boundary: String,
}

impl Ballast {
    pub(super) async fn create(client: &Client, random: &mut SmallRng) -> Result<Self, Error> {
        let boundary = format!("ballast_{:08x}", random.random::<u32>());
        client
            .create_boundary(v1::BoundaryDefinition { name: boundary.clone(), ..Default::default() })
            .await?;
        wait_active(client, &boundary, 1).await?;
        Ok(Self { boundary })
    }

    /// An append of as many events as fit into `bytes`. Their texts are random, so that compression saves little.
    pub(super) fn append(&self, bytes: u64, random: &mut SmallRng) -> SaveRequest {
        let mut noise = blake3::Hasher::new().update(&random.random::<[u8; 8]>()).finalize_xof();
        let mut request = SaveRequest::new(&self.boundary);
        for _ in 0..bytes / EVENT_BYTES {
            let mut text = vec![0; TEXT_BYTES];
            noise.fill(&mut text);
            for byte in &mut text {
                *byte = LETTERS[usize::from(*byte) % LETTERS.len()];
            }
            request =
                request.event(EventToSave::new("Loaded", [b"{\"text\":\"", &text[..], b"\"}"].concat()));
        }
        request
    }

    pub(super) fn small_append(&self) -> SaveRequest {
        SaveRequest::new(&self.boundary).event(EventToSave::new("Loaded", "{}"))
    }

    /// Reads all events, in pages that are as large as a node makes them.
    pub(super) async fn read(&self, client: &Client) -> Result<(), tidemark_client::Error> {
        let request =
            v1::GetEventsRequest { boundary: self.boundary.clone(), count: 1_000, ..Default::default() };
        client.read_all(request).try_for_each(async |_event| Ok(())).await
    }

    pub(super) async fn delete(self, client: &Client) -> Result<(), Error> {
        Ok(client.delete_boundary(self.boundary).await?)
    }
}

/// Sends an append as an application does, which waits for it up to `timeout`.
pub(super) async fn send(
    client: &Client,
    append: SaveRequest,
    timeout: Duration,
) -> Result<(), tidemark_client::Error> {
    client.save(append.timeout(timeout)).await.map(drop)
}
