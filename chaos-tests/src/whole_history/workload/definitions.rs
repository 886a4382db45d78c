//! The operator changes schemas, indexes and retention.

use futures::future::try_join;
use serde_json::json;
use tidemark_proto::{
    ApiError,
    v1::{self, SchemaMode},
};

use super::{Done, Shop, TIME_MAX_MS, calls::query, names::KINDS};
use crate::whole_history::{
    Feature, Site,
    planted::{Place, address},
    record::{Command, Keep, Release, Step},
};

pub(super) const BY_CUSTOMER: &str = "by_customer";

impl<S: Site> Shop<'_, S> {
    /// Returns the warnings or the refusal of the dry run.
    pub(super) async fn declare(&self, release: Release) -> Done<String> {
        let schemas = KINDS.map(|kind| self.names.schema(kind, release)).into();
        let mut request =
            v1::DeclareSchemasRequest { boundary: self.boundary(), schemas, ..Default::default() };
        let told = match self
            .ask(&self.manager, v1::DeclareSchemasRequest { dry_run: true, ..request.clone() })
            .await?
        {
            Ok(response) => response.warnings.join("\n"),
            Err(ApiError::InvalidRequest { field, why, .. }) if field == "confirm" => {
                request.confirm = true;
                why
            }
            Err(error) => return Err(format!("the schemas of {release:?} are refused: {error}")),
        };
        self.manage(request).await?;
        Ok(told)
    }

    /// Starts the next release, while the earlier ones go on.
    pub(super) async fn deploy(&mut self) -> Done {
        let release = match self.newest_release() {
            Release::Old if self.chance(0.4) => Release::ReadersFirst,
            Release::Old | Release::ReadersFirst => Release::New,
            Release::New => return self.append_any().await,
        };
        let (told, ()) = try_join(self.declare(release), self.append_any()).await?;
        self.record.note(Step::Renamed { told });
        self.setup.releases.push(release);
        self.touch_all(Feature::Renames).await
    }

    pub(super) async fn quote_in_schema(&self) -> Done {
        let example = address(self.one_of(&self.customers), Place::Schema);
        let schema = json!({"type": "object", "properties": {"to": {"const": example}}}).to_string();
        let schemas =
            vec![v1::EventTypeSchema { event_type: "Mailed".to_owned(), schema, ..Default::default() }];
        self.manage(v1::DeclareSchemasRequest { boundary: self.boundary(), schemas, ..Default::default() })
            .await
            .map(drop)
    }

    pub(super) async fn change_mode(&mut self) -> Done {
        let lenient = self.one_of(&[SchemaMode::Off, SchemaMode::Report, SchemaMode::Enforce]);
        let mut mode = if self.chance(0.8) { SchemaMode::Strict } else { lenient };
        loop {
            let request = v1::SetSchemaModeRequest {
                boundary: self.boundary(),
                mode: Some(mode.into()),
                ..Default::default()
            };
            match self.ask(&self.manager, request).await? {
                Ok(response) if response.complete => break,
                Ok(_) => {}
                Err(error) if error.field() == Some("mode") && mode != lenient => mode = lenient,
                Err(error) => return Err(format!("{mode:?} is refused: {error}")),
            }
        }
        self.setup.mode = mode;
        Ok(())
    }

    pub(super) async fn toggle_index(&mut self) -> Done {
        let (boundary, names, release) = (self.boundary(), &self.names, self.one_of(&self.setup.releases));
        let (name, field) = self.one_of(&[
            (BY_CUSTOMER, names.customer),
            (BY_CUSTOMER, names.customer),
            ("by_order", names.order),
            ("by_address", names.address),
            ("partial", names.customer),
        ]);
        if self.setup.indexes.remove(name) {
            let request = |_| v1::DropIndexRequest { boundary: boundary.clone(), name: name.to_owned() };
            return self.confirm(&self.manager, request).await.map(drop);
        }
        let filter = format!("note={:?}", address(self.one_of(&self.customers), Place::IndexFilter));
        let definition = Some(v1::IndexDefinition {
            name: name.to_owned(),
            fields: vec![v1::IndexField { json_key: field.stored(release).to_owned(), ..Default::default() }],
            r#where: (name == "partial").then(|| query(filter)),
            holds_events: self.has(Feature::HeldEvents),
            ..Default::default()
        });
        self.manage(v1::CreateIndexRequest { boundary, definition }).await?;
        self.setup.indexes.insert(name);
        if name != BY_CUSTOMER {
            return Ok(());
        }
        self.touch_all(Feature::Indexes).await?;
        if self.has(Feature::HeldEvents) {
            self.record.note(Step::Touched(Feature::HeldEvents));
        }
        Ok(())
    }

    pub(super) async fn change_retention(&self) -> Done {
        let keep = match self.within(0..10) {
            0 => Keep::All,
            1..3 => Keep::Events(self.within(2..12)),
            3 => Keep::AgeMs(self.within(TIME_MAX_MS / 2..TIME_MAX_MS)),
            _ => Keep::UntilSettled,
        };
        let request = v1::ChangeBoundaryRequest {
            name: self.boundary(),
            max_events: Some(if let Keep::Events(limit) = keep { limit.into() } else { 0 }),
            max_age_ms: Some(if let Keep::AgeMs(limit) = keep { limit.into() } else { 0 }),
            until_settled: Some(keep == Keep::UntilSettled),
            partial_history: true,
            paused: Some(self.chance(0.15)),
            ..Default::default()
        };
        self.list().await?;
        let response = self.manage(request.clone()).await?;
        if response.preview.is_some() {
            self.manage(v1::ChangeBoundaryRequest { confirm: true, ..request }).await?;
        }
        let preview = response.preview.or(response.removes).unwrap_or_default();
        let is_concealed = !self.manager.may_read && preview.events > 0 && !preview.is_exact;
        let announced = if is_concealed { super::calls::ANY_NUMBER } else { preview.events };
        self.commanded(Command::Retain(keep), announced).await
    }
}
