//! Counts how often it has run, in the directory `./data`.

#![allow(clippy::print_stdout, reason = "it is a program")]

use serde_json::{Value, json};
use tidemark_client::{Client, Decision, EventToSave, Facts, Options, event_type, v1};
use tidemark_server::{config::Config, node::Node};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::start(Config::embedded("./data")).await?;
    let client = Client::connect(Options::in_process(node.dialer())).await?;
    client.create_boundary(v1::BoundaryDefinition { name: "site".into(), ..Default::default() }).await?;

    let mut number = 1;
    let visit = client.decide("site", Facts::latest(event_type("Visited"))).run(|seen| {
        if let Some(last) = seen.events().last() {
            number = 1 + serde_json::from_slice::<Value>(&last.data)?["number"].as_u64().unwrap_or(0);
        }
        EventToSave::json("Visited", &json!({ "number": number })).map(Decision::event)
    });
    visit.await?;
    println!("visit {number}");

    node.shutdown().await;
    Ok(())
}
