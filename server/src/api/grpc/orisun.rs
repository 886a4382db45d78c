//! What the services of Orisun need beyond those of `tidemark.v1`.

use std::time::Duration;

use futures::future::BoxFuture;
use tidemark_orisun::{Passwords, Store};
use tidemark_proto::{ApiError, v1};
use tokio::time::Instant;
use tonic::Request;

use super::{Services, boxed_methods};
use crate::{
    access::{Admitted, Basic, Gate, Guarded, Identified, Pass},
    api::{Api, access::transcode},
};

boxed_methods!(
    impl Store for Services {
        type Caller = Identified;

        async fn time_bucket_ms(&self, request: Request<v1::GetBoundaryRequest>) -> Result<u64, ApiError> {
            let Admitted { api, request, .. } = self.admit(request).await?;
            Ok(api.catalog.get(&request.name).map_or(1, |boundary| boundary.definition.time_bucket_ms))
        }

        async fn count_users(&self, request: Request<v1::GetServerInfoRequest>) -> Result<usize, ApiError> {
            Ok(self.admit(request).await?.api.access.state().users_from("").count())
        }

        async fn check_password(&self, request: Request<v1::LogInRequest>) -> Result<Option<v1::User>, ApiError> {
            let Admitted { api, request, pass, deadline, .. } = self.admit(request).await?;
            user_with_password(api, &request.user, request.password, &pass, deadline).await
        }

        async fn change_password(&self, request: Request<v1::SetPasswordRequest>) -> Result<(), ApiError> {
            let Admitted { api, request, pass, deadline, .. } = self.admit(request).await?;
            user_with_password(api, &request.user, request.old_password.clone(), &pass, deadline)
                .await?
                .ok_or_else(|| ApiError::invalid("current_password", "is wrong"))?;
            let need = request.need().into_owned();
            pass.attend(need, api.set_password(request, &pass, deadline)).await.map(drop)
        }

        verbatim! {
            fn identify<'s: 'f, 'c: 'f, 'f>(
                &'s self,
                call: &'c Request<()>,
                passwords: Passwords,
                timeout: Option<Duration>,
            ) -> BoxFuture<'f, Result<(Identified, Instant), ApiError>> {
                identify(&self.gate, call, passwords, timeout)
            }
        }
    }
);

fn identify<'a>(
    gate: &'a Gate<Api>,
    call: &'a Request<()>,
    passwords: Passwords,
    timeout: Option<Duration>,
) -> BoxFuture<'a, Result<(Identified, Instant), ApiError>> {
    Box::pin(async move {
        let basic = if passwords == Passwords::UnlessOpen {
            Basic::CheckedUnlessOpen("Orisun clients")
        } else {
            Basic::Checked
        };
        let (origin, deadline) =
            (call.extensions().get().cloned().unwrap_or_default(), gate.deadline(timeout));
        Ok((gate.identify(call.metadata(), origin, basic, deadline).await?, deadline))
    })
}

async fn user_with_password(
    api: &Api,
    name: &str,
    password: String,
    pass: &Pass,
    deadline: Instant,
) -> Result<Option<v1::User>, ApiError> {
    api.access.catch_up_in_turn(deadline).await?;
    match api.access.check_password(name, password.into(), pass).await {
        Ok(_) => {
            Ok(api.access.state().users_from(name).next().filter(|user| user.name == name).map(transcode))
        }
        Err(ApiError::Unauthenticated { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}
