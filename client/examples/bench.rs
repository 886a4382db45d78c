//! Measures the processor time that saves cost this process: `bench ADDRESS WAY AT_ONCE`.
//!
//! For each line of input it makes that many saves, and prints the microseconds of one. Without arguments it prints the pair of
//! ways. The stubs get the same event, and neither a key nor a deadline.

#![allow(clippy::print_stdout, reason = "a script reads its figures")]

use std::time::Duration;

use futures::future::try_join_all;
use rustix::time::{ClockId, clock_gettime};
use tidemark_client::v1::{self, event_store_client::EventStoreClient};
use tidemark_client::{Client, EventToSave, Options, SaveRequest};
use tokio::io::{AsyncBufReadExt, BufReader, stdin};

type Error = Box<dyn std::error::Error>;

fn processor_time() -> Result<Duration, Error> {
    Ok(clock_gettime(ClockId::ProcessCPUTime).try_into()?)
}

async fn take_turns(
    at_once: u32,
    save: impl AsyncFn() -> Result<v1::WriteResult, Error>,
) -> Result<(), Error> {
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let (times, began) = (line.parse::<u32>()? / at_once, processor_time()?);
        try_join_all((0..at_once).map(|_| async {
            for _ in 0..times {
                save().await?;
            }
            Ok::<_, Error>(())
        }))
        .await?;
        println!("{}", (processor_time()? - began).as_secs_f64() * 1e6 / f64::from(times * at_once));
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [address, way, at_once] = &arguments[..] else {
        println!("client stubs");
        return Ok(());
    };
    let data = serde_json::json!({"account": "a-17", "amount": 42, "note": "x".repeat(213)});
    if way == "client" {
        let client = Client::connect(Options::new([address])).await?;
        return take_turns(at_once.parse()?, async || {
            Ok(client.save(SaveRequest::new("bench").event(EventToSave::json("Paid", &data)?)).await?)
        })
        .await;
    }
    let stubs = EventStoreClient::connect(format!("http://{address}")).await?;
    take_turns(at_once.parse()?, async || {
        let data = serde_json::to_vec(&data)?.into();
        let events = vec![v1::EventToSave { event_type: "Paid".into(), data, ..Default::default() }];
        let save = v1::SaveEventsRequest { boundary: "bench".into(), events, ..Default::default() };
        Ok(stubs.clone().save_events(save).await?.into_inner())
    })
    .await
}
