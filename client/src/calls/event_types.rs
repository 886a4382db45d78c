//! The [`Client`] calls for event types.

use tidemark_proto::v1;

use crate::{client::Client, error::Error, pages::all_pages};

impl Client {
    /// Returns all event types of a boundary with their fields. The first call to a node reads the whole boundary, which can take
    /// minutes: `progress` gets a provisional response about once a second. The timeout applies to each of them.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn list_event_types(
        &self,
        mut request: v1::ListEventTypesRequest,
        mut progress: impl FnMut(&v1::ListEventTypesResponse),
    ) -> Result<v1::ListEventTypesResponse, Error> {
        let mut types = Vec::new();
        loop {
            let mut page = self.call(&request).await?;
            if page.complete {
                types.append(&mut page.types);
            } else {
                progress(&page);
            }
            if page.next_token.is_empty() {
                return Ok(v1::ListEventTypesResponse { types, ..page });
            }
            request.from_token = page.next_token;
        }
    }

    /// Adds each schema to those that its type accepts, unless an equal one is there.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn declare_schemas(
        &self,
        request: v1::DeclareSchemasRequest,
    ) -> Result<v1::DeclareSchemasResponse, Error> {
        self.call(&request).await
    }

    /// Stops accepting a schema, or accepts it again. Returns the numbers of the schemas that the type accepts now.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn retire_schema(&self, request: v1::RetireSchemaRequest) -> Result<Vec<u32>, Error> {
        Ok(self.call(&request).await?.accepted)
    }

    /// Takes a declaration back, with its names and renames. The response has the schema.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn withdraw_schema(
        &self,
        request: v1::RetireSchemaRequest,
    ) -> Result<v1::RetireSchemaResponse, Error> {
        self.call(&v1::RetireSchemaRequest { withdraw: true, ..request }).await
    }

    /// Sets what the schemas of a boundary do. To become strict, the node may have to read the whole boundary.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn set_schema_mode(
        &self,
        boundary: impl Into<String>,
        mode: v1::SchemaMode,
    ) -> Result<(), Error> {
        let progress = Some(v1::SchemaModeProgress::default());
        let mut request =
            v1::SetSchemaModeRequest { boundary: boundary.into(), mode: Some(mode.into()), progress };
        while let v1::SetSchemaModeResponse { complete: false, progress } = self.call(&request).await? {
            request.progress = progress;
        }
        Ok(())
    }

    /// Returns the schemas of a boundary, also the retired ones. With a `count`, returns one page.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn list_schemas(
        &self,
        request: v1::ListSchemasRequest,
    ) -> Result<v1::ListSchemasResponse, Error> {
        all_pages(request, |request| async move { self.call(&request).await }).await
    }

    /// Returns the events that an append would be refused for, and writes nothing.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn validate_events(
        &self,
        request: v1::ValidateEventsRequest,
    ) -> Result<Vec<v1::RefusedEvent>, Error> {
        Ok(self.call(&request).await?.refused)
    }

    /// Reports the stored events that lack a field which the query compares, or have it in another JSON type. The node may have to
    /// read the whole boundary.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events).
    pub async fn check_query(
        &self,
        mut request: v1::CheckQueryRequest,
    ) -> Result<Vec<v1::QueryFinding>, Error> {
        loop {
            let response = self.call(&request).await?;
            if response.complete {
                return Ok(response.findings);
            }
            request.until_position = response.until_position;
        }
    }
}
