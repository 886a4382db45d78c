//! Constant load whose events say when they were sent.

use std::time::Duration;

use tidemark_client::{Client, EventToSave, SaveRequest, v1};
use tokio::{
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval},
};

/// Saves `total` events, `rate` per second, whether or not those before are answered. Times count from `began`.
pub(crate) async fn write(
    client: Client,
    boundary: &'static str,
    rate: u64,
    total: u64,
    began: Instant,
) -> Result<(), tidemark_client::Error> {
    let mut ticks = interval(Duration::from_secs(1) / u32::try_from(rate).unwrap_or(u32::MAX));
    // The load stays what it is, also when a tick was late.
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let mut saves = JoinSet::new();
    for _ in 0..total {
        ticks.tick().await;
        let client = client.clone();
        let sent = began.elapsed().as_micros();
        let event = EventToSave::new("Timed", format!("{{\"sent_us\":{sent}}}"));
        saves.spawn(async move { client.save(SaveRequest::new(boundary).event(event)).await });
        while let Some(saved) = saves.try_join_next() {
            saved.expect("it does not panic")?;
        }
    }
    while let Some(saved) = saves.join_next().await {
        saved.expect("it does not panic")?;
    }
    Ok(())
}

/// When an event of [`write`] was sent.
pub(crate) fn sent(event: &v1::Event) -> Duration {
    let data: serde_json::Value = serde_json::from_slice(&event.data).unwrap_or_default();
    Duration::from_micros(data["sent_us"].as_u64().unwrap_or(0))
}
