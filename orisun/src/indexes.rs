//! Creates, drops and lists indexes.

use std::time::Duration;

use tidemark_proto::{ApiError, v1};
use tokio::time::{sleep, timeout_at};

use crate::{
    Store,
    call::{Call, ask},
    convert::index,
    pb,
};

const POLL_PAUSE: Duration = Duration::from_millis(20);

/// The response must reach the client before its deadline.
const RESPONSE_TIME: Duration = Duration::from_millis(200);

impl<S: Store> Call<S> {
    /// Orisun's programs query at once, so this waits for the index while the deadline allows.
    pub(crate) async fn create_index(
        &self,
        request: pb::CreateIndexRequest,
    ) -> Result<pb::CreateIndexResponse, ApiError> {
        let pb::CreateIndexRequest { boundary, name, fields, conditions, condition_combinator } = request;
        let wanted = v1::GetIndexRequest { boundary: self.real(boundary).await?, name: name.clone() };
        let definition = pb::IndexDefinition { name, fields, conditions, condition_combinator, state: 0 };
        let definition = Some(index::definition(definition, self.type_key())?);
        let request = v1::CreateIndexRequest { boundary: wanted.boundary.clone(), definition };
        let mut created = ask!(self, create_index(request))?.index;
        let built = async {
            while created.as_ref().is_none_or(|index| index.state() != v1::IndexState::Ready) {
                sleep(POLL_PAUSE).await;
                match ask!(self, get_index(wanted.clone())) {
                    Ok(found) => created = found.index,
                    Err(error) if error.retryable() == tidemark_proto::Retry::Never => return Err(error),
                    Err(_) => {}
                }
            }
            Ok(())
        };
        timeout_at(self.deadline - RESPONSE_TIME, built).await.unwrap_or(Ok(()))?;
        Ok(pb::CreateIndexResponse {})
    }

    /// As in Orisun, the index need not exist.
    pub(crate) async fn drop_index(
        &self,
        request: pb::DropIndexRequest,
    ) -> Result<pb::DropIndexResponse, ApiError> {
        let request =
            v1::DropIndexRequest { boundary: self.real(request.boundary).await?, name: request.name };
        match ask!(self, drop_index(request)) {
            Ok(_) | Err(ApiError::NotFound { .. }) => Ok(pb::DropIndexResponse {}),
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn get_index(
        &self,
        request: pb::GetIndexRequest,
    ) -> Result<pb::GetIndexResponse, ApiError> {
        let (boundary, name) = (self.real(request.boundary).await?, request.name);
        let found = ask!(self, get_index(v1::GetIndexRequest { boundary, name: name.clone() }))?.index;
        let found = found
            .filter(|index| !index.built_in)
            .ok_or(ApiError::NotFound { what: format!("index {name}") })?;
        Ok(pb::GetIndexResponse { index: Some(index::stored(found, self.type_key())) })
    }

    pub(crate) async fn list_indexes(
        &self,
        request: pb::ListIndexesRequest,
    ) -> Result<pb::ListIndexesResponse, ApiError> {
        let request =
            v1::ListIndexesRequest { boundary: self.real(request.boundary).await?, ..Default::default() };
        let all = ask!(self, list_indexes(request))?.indexes;
        Ok(pb::ListIndexesResponse {
            indexes: all.into_iter().map(|one| index::stored(one, self.type_key())).collect(),
        })
    }
}
