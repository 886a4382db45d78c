//! The [`Client`] calls for indexes.

use tidemark_proto::v1;

use crate::client::Client;
use crate::error::Error;
use crate::pages::all_pages;

impl Client {
    /// Creates an index and returns at once: every node indexes the history in the background, and queries are answered
    /// without the index until it is ready. Succeeds if the index already exists with the same definition. With
    /// `holds_events`, it stores a copy of each event, so that a context is read with one search.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::IndexExists`](crate::ApiError::IndexExists) if the name is taken by another definition.
    pub async fn create_index(
        &self,
        boundary: impl Into<String>,
        definition: v1::IndexDefinition,
    ) -> Result<v1::Index, Error> {
        let request = v1::CreateIndexRequest { boundary: boundary.into(), definition: Some(definition) };
        let answer = self.call(&request).await?;
        Ok(answer.index.unwrap_or_default())
    }

    /// Drops an index. Queries give the same answers without it, only slower.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`](crate::ApiError::NotFound) if there is no such index and no attempt of this
    /// call can have dropped it.
    pub async fn drop_index(
        &self,
        boundary: impl Into<String>,
        name: impl Into<String>,
    ) -> Result<(), Error> {
        let request = v1::DropIndexRequest { boundary: boundary.into(), name: name.into() };
        self.remove(&request).await.map(drop)
    }

    /// Returns the definition of an index, and its state and progress on the node that answers.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`](crate::ApiError::NotFound) if there is no such index.
    pub async fn get_index(
        &self,
        boundary: impl Into<String>,
        name: impl Into<String>,
    ) -> Result<v1::Index, Error> {
        let request = v1::GetIndexRequest { boundary: boundary.into(), name: name.into() };
        let answer = self.call(&request).await?;
        Ok(answer.index.unwrap_or_default())
    }

    /// Returns the indexes of a boundary, ascending by name. With `include_built_in`, the built-in indexes follow. With
    /// a `count`, returns one page.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn list_indexes(&self, request: v1::ListIndexesRequest) -> Result<Vec<v1::Index>, Error> {
        let ask = |request| async move { self.call(&request).await };
        Ok(all_pages(request, ask).await?.indexes)
    }
}
