//! Callers, rights and encrypted connections, on real nodes on loopback.

mod certificates;
mod commands;
mod credentials;
mod figures;
mod files;
mod jwts;
mod limits;
mod lists;
mod logins;
mod permissions;
#[cfg(feature = "console")]
mod planted;
mod quotas;
mod recipes;
mod revocation;
mod secrets;
mod seeded_faults;
mod stops;
mod tls;

use std::path::PathBuf;

use support::{Cluster, PATIENCE, boundary, create};
use tidemark_client::{ApiError, Client, Credentials, Discovery, Error, EventToSave, Options, SaveRequest};
use tidemark_node::config::Config;
use tidemark_proto::v1::{AccessMode, AuditLevel, Grant, IssueTokenRequest, IssueTokenResponse, Right, User};
use tonic::{Request, transport::Channel};

use crate::support;

const PASSWORD: &str = "correct horse battery";

/// A cluster that enforces access, with the boundary `orders`.
struct Secured {
    cluster: Cluster,
    /// The administrator of the first node.
    admin: Client,
}

impl Secured {
    async fn start(size: u64, adjust: impl Fn(&mut Config)) -> Self {
        seeded_faults::plant();
        let cluster = Cluster::start(size, adjust).await;
        let admin = client(&cluster.address(0), Credentials::token_file(admin_token(&cluster, 0)));
        create(&admin, boundary("orders")).await;
        admin.set_access(AccessMode::Enforced, AuditLevel::Unspecified).await.expect("access is enforced");
        Self { cluster, admin }
    }

    /// Creates a user with these grants, and a token of it.
    async fn user(&self, name: &str, grants: &[&str]) -> IssueTokenResponse {
        self.admin.put_user(user(name, grants)).await.expect("the user is created");
        self.admin.issue_token(token_of(name)).await.expect("it gets a token")
    }

    /// A client of one node only.
    fn client(&self, index: usize, token: &str) -> Client {
        client(&self.cluster.address(index), Credentials::token(token))
    }

    fn channel(&self, index: usize) -> Channel {
        channel(&self.cluster.address(index))
    }
}

fn admin_token(cluster: &Cluster, index: usize) -> PathBuf {
    cluster.data_dir(index).join("admin.token")
}

fn options(address: &str) -> Options {
    Options { discovery: Discovery::GivenOnly, request_timeout: PATIENCE, ..Options::new([address]) }
}

fn client(address: &str, credentials: Credentials) -> Client {
    Client::connect_lazy(Options { credentials: Some(credentials), ..options(address) })
        .expect("good options")
}

fn channel(address: &str) -> Channel {
    Channel::from_shared(format!("http://{address}")).expect("an address").connect_lazy()
}

fn with_token<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().expect("ASCII"));
    request
}

/// `READ,APPEND:orders:name`.
fn grant(text: &str) -> Grant {
    let mut parts = text.split(':').chain(["", ""]).map(str::to_owned);
    let mut next = || parts.next().expect("three parts");
    let right = |name| Right::from_str_name(&format!("RIGHT_{name}")).expect("a right").into();
    Grant { rights: next().split(',').map(right).collect(), boundary: next(), names: next() }
}

fn user(name: &str, grants: &[&str]) -> User {
    User { name: name.to_owned(), grants: grants.iter().copied().map(grant).collect(), ..User::default() }
}

fn token_of(user: &str) -> IssueTokenRequest {
    IssueTokenRequest { user: user.to_owned(), ..IssueTokenRequest::default() }
}

fn order() -> SaveRequest {
    SaveRequest::new("orders").event(EventToSave::new("Placed", "{}"))
}

/// The text of a refusal because of the caller.
#[track_caller]
fn refusal<T: std::fmt::Debug>(answer: Result<T, Error>) -> String {
    match answer {
        Err(Error::Api(error)) if error.is_about_caller() => error.to_string(),
        other => panic!("not refused: {other:?}"),
    }
}

#[track_caller]
fn api_error<T: std::fmt::Debug>(answer: Result<T, Error>) -> ApiError {
    match answer {
        Err(Error::Api(error)) => error,
        other => panic!("no error of a node: {other:?}"),
    }
}
