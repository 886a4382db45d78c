//! `tidemark console`: serves the console on this machine, for any cluster.

use std::net::{SocketAddr, ToSocketAddrs};

use axum::Extension;
use clap::Args;
use serde_json::json;
use tidemark_client::Options;
use tidemark_console::{Credentials, Visitor};
use tokio::net::TcpListener;

use crate::{access::Connection, exit::CliError, output::Output, signals::interrupted};

/// Serves the console on this machine, for a cluster that is elsewhere
///
/// It calls with your credentials, so every program on this machine has your permissions while it runs.
#[derive(Args, Debug)]
pub struct ConsoleArgs {
    /// The address for the browser, on loopback. Port 0 takes any free one.
    #[arg(long, default_value = "127.0.0.1:7480", value_name = "HOST:PORT", value_parser = loopback)]
    listen: SocketAddr,
}

fn loopback(text: &str) -> Result<SocketAddr, String> {
    let address = text.to_socket_addrs().ok().and_then(|mut addresses| addresses.next());
    address.filter(|address| address.ip().is_loopback()).ok_or_else(|| {
        "it must be an address on loopback, such as 127.0.0.1:7480, because the pages ask nobody for a login".to_owned()
    })
}

/// Runs until it is interrupted.
pub async fn run(connection: &Connection, args: &ConsoleArgs, output: Output) -> Result<(), CliError> {
    let (client, url) = (connection.client().await?, first_url(&connection.options()?));
    let pages = tidemark_console::router(client.channel(), Credentials::OfConnection { url })
        .layer(Extension(Visitor { is_on_loopback: true, is_encrypted: false }));
    let failed = |source| CliError::System { what: "listen at the address of --listen", source };
    let listener = TcpListener::bind(args.listen).await.map_err(failed)?;
    let url = format!("http://{}/console/", listener.local_addr().map_err(failed)?);
    output.result(&json!({ "url": url }), format!("the console is at {url}; Ctrl-C ends it"))?;
    tokio::select! {
        served = axum::serve(listener, pages) => served.map_err(failed),
        () = interrupted() => Ok(()),
    }
}

fn first_url(options: &Options) -> String {
    match options.addresses.first().map_or("", |address| address.trim_end_matches('/')) {
        url if url.contains("://") => url.to_owned(),
        address if options.tls.is_some() => format!("https://{address}"),
        address => format!("http://{address}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_listens_on_loopback_only() {
        for (address, is_taken) in [
            ("127.0.0.1:0", true),
            ("[::1]:7480", true),
            ("0.0.0.0:7480", false),
            ("[::]:7480", false),
            ("7480", false),
        ] {
            assert_eq!(loopback(address).is_ok(), is_taken, "{address}");
        }
    }
}
