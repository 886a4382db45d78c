//! Tests what each call sends, and what it makes of the answer.

#![allow(clippy::needless_update, reason = "`message!` does not know whether it has all fields")]

/// A message with these fields, each converted by `into`.
macro_rules! message {
    ($name:ident $(, $field:ident: $value:expr)* $(,)?) => {
        tidemark_client::v1::$name { $($field: $value.into(),)* ..Default::default() }
    };
}

mod access;
mod events;
mod operations;
mod subscriptions;

use std::fmt::Debug;

use tidemark_client::{ApiError, Client, Error};

use crate::mock::{
    self,
    any_method::{AnyMethod, Message},
};

/// Checks that `call` sends `request`, and sends it again after a lost answer. Returns what it makes of `answer`.
async fn sends<M: Message + PartialEq + Debug, R>(
    name: &str,
    request: M,
    answer: impl Message,
    call: impl AsyncFnOnce(Client) -> Result<R, Error>,
) -> R {
    let node = AnyMethod::start();
    let method = node.method::<M, _>(name, answer.clone());
    method.on(move |before, _| vec![if before == 0 { Err(mock::broken()) } else { Ok(answer.clone()) }]);
    let result = call(node.client()).await.unwrap();
    assert_eq!(method.asked(), [request.clone(), request], "{name}");
    result
}

/// As [`sends`], for a call that returns the answer as it is.
async fn returns_answer<M: Message + PartialEq + Debug, T: Message + PartialEq + Debug>(
    name: &str,
    request: M,
    answer: T,
    call: impl AsyncFnOnce(Client, M) -> Result<T, Error>,
) {
    let returned = sends(name, request.clone(), answer.clone(), async |client| call(client, request).await);
    assert_eq!(returned.await, answer, "{name}");
}

/// As [`sends`], for a call that removes something: `missing` is no error if a lost attempt may have caused it.
async fn removes<M: Message + PartialEq + Debug>(
    name: &str,
    request: M,
    missing: ApiError,
    call: impl AsyncFn(Client) -> Result<(), Error>,
) {
    sends(name, request, (), &call).await;
    let (node, refusal) = (AnyMethod::start(), missing.clone());
    node.method::<M, ()>(name, ())
        .on(move |before, _| vec![Err(if before == 0 { mock::broken() } else { refusal.clone() })]);
    assert_eq!(call(node.client()).await, Ok(()), "{name}");
    assert_eq!(call(node.client()).await, Err(Error::Api(missing)), "{name}");
}

fn not_found() -> ApiError {
    ApiError::NotFound { what: "it".to_owned() }
}
