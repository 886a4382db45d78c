//! Reads a whole file before its first event is written, and settles how it is read (ADR 061).

use indicatif::ProgressBar;
use tidemark_proto::v1::{SaveEventsRequest, event_to_save::Delivery};
use tidemark_raft::environment::{Clock, SystemClock};
use tidemark_server::{api::validate, config::limits::Limits};
use tidemark_state_machine::outcome::DELAY_MS_MAX;

use super::{
    Entries, ImportOptions, Input, Invalid,
    destination::{Destination, patiently},
    entries::{Entry, MAX_BATCH_BYTES},
    input::{Doubt, Doubts, Purpose},
    origin::{self, Earlier},
    plan::Planner,
};
use crate::{exit::CliError, output};

/// Events that are validated together.
const CHUNK: usize = 100;

struct Check<'a> {
    destination: &'a dyn Destination,
    options: &'a ImportOptions,
    invalid: Invalid,
    limits: Limits,
    bar: ProgressBar,
}

struct Scanned {
    events: u64,
    /// The node may refuse an event. It has the last word, because it does not tell all of its limits.
    is_suspect: bool,
}

/// Completes `input` and `options` for the import, and gives the number of events. A pipe is left as it is.
pub async fn run(
    destination: &dyn Destination,
    input: &mut Input,
    options: &mut ImportOptions,
    invalid: Invalid,
) -> Result<Option<u64>, CliError> {
    if !input.source.can_be_read_again() {
        return Ok(None);
    }
    // With conditions all events are one append, which leaves no mark.
    let is_one_append = !options.observations.is_empty();
    if options.scope.has_marks() && !is_one_append {
        (options.text_mark, options.earlier) = origin::look_up(destination, input, options).await?;
    }
    let limits = super::limits::of_node(destination, options).await?;
    let bar = output::progress(None, "events")
        .with_message("checking")
        .with_finish(indicatif::ProgressFinish::AndClear);
    let check = Check { destination, options, invalid, limits, bar };
    let scanned = check.settle_reading(input).await?;
    let earlier = check.earlier(input).await?;
    if !is_one_append {
        check.rehearse(input, earlier, scanned.is_suspect).await?;
    }
    options.earlier = earlier;
    Ok(Some(scanned.events))
}

impl Check<'_> {
    /// Where a file has two readings that no flag tells apart, its marks decide.
    async fn settle_reading(&self, input: &mut Input) -> Result<Scanned, CliError> {
        if self.invalid == Invalid::Skip && !input.values.utc.is_empty() {
            let mut former = input.clone();
            former.values.refuses_utc_suffix = true;
            let lines = self.imported_lines(&former, usize::MAX).await?;
            input.values.refuses_utc_suffix =
                lines > 0 && lines > self.imported_lines(input, usize::MAX).await?;
        }
        let scanned = self.scan(input).await;
        let Some(doubts) = scanned.as_ref().err().and_then(Doubts::of) else {
            return scanned;
        };
        input.imported_lines = self.imported_lines(input, usize::MAX).await?;
        let mut other = input.clone();
        other.csv.iter_mut().for_each(|csv| csv.is_content_type_data = true);
        if doubts.0.iter().any(|(_, doubt)| matches!(doubt, Doubt::Label { .. }))
            && let imported_lines = self.imported_lines(&other, usize::MAX).await?
            && imported_lines >= input.imported_lines
        {
            *input = Input { imported_lines, ..other };
        } else if input.imported_lines == 0 {
            return scanned;
        }
        self.scan(input).await.map_err(|error| match input.imported_lines {
            0 => error,
            lines => error.advise(format!(
                "the lines up to {lines} were imported before, so neither they nor the header may change: if they would have to, \
                 append the later rows from a file of their own"
            )),
        })
    }

    async fn scan(&self, input: &Input) -> Result<Scanned, CliError> {
        let mut entries = Entries::read(input.to(Purpose::Check), CHUNK, self.invalid);
        let mut scanned = Scanned { events: 0, is_suspect: false };
        let latest_ms = (SystemClock::default().wall_ms() + DELAY_MS_MAX).cast_signed();
        while let count @ 1.. = entries.peek(CHUNK, MAX_BATCH_BYTES).await?.len() {
            let chunk = entries.take(count);
            // Only apply knows the time, so a node does not notice this when it validates.
            let is_too_late = |entry: &&Entry| matches!(entry.event.delivery, Some(Delivery::DeliverAtMs(at)) if at > latest_ms);
            if let Some(Entry { line, .. }) = chunk.iter().find(is_too_late) {
                let place = format!("{}:{line}", self.options.label);
                return Err(CliError::Refused(format!(
                    "{place}: deliver_at_ms is more than 100 years ahead: give it in milliseconds"
                )));
            }
            let events = chunk.into_iter().map(|entry| entry.event).collect();
            let save =
                SaveEventsRequest { boundary: self.options.boundary.clone(), events, ..Default::default() };
            scanned.is_suspect =
                scanned.is_suspect || validate::save(save, &self.limits, String::new).is_err();
            scanned.events += count as u64;
            self.bar.set_position(scanned.events);
        }
        Ok(scanned)
    }

    /// The last line of the first `saves` saves that the boundary has of `input`; 0 if it has none.
    async fn imported_lines(&self, input: &Input, saves: usize) -> Result<u64, CliError> {
        let input = Input { imported_lines: u64::MAX, ..input.to(Purpose::Lookup) };
        let entries = Entries::read(input, self.options.batch, self.invalid);
        Planner::new(self.destination, self.options, entries).imported_lines(saves).await
    }

    async fn earlier(&self, input: &Input) -> Result<Option<Earlier>, CliError> {
        let earlier = self.options.earlier;
        let others = if matches!(earlier, None | Some(Earlier::OtherType)) && self.options.text_mark.is_some()
        {
            origin::with_fewer_flags(input)
        } else {
            Vec::new()
        };
        if (others.is_empty() && earlier != Some(Earlier::OtherType))
            || self.imported_lines(input, 1).await? > 0
        {
            return Ok(earlier);
        }
        for other in others {
            if self.imported_lines(&other, 1).await? > 0 {
                return Ok(Some(Earlier::OtherFlags));
            }
        }
        if earlier.is_some() {
            output::warn(format!(
                "{} was imported before with other event types, so its events count as new",
                self.options.label
            ));
        }
        Ok(earlier)
    }

    /// Plans the import without writing, if the node or an earlier import may refuse a late part of it.
    async fn rehearse(
        &self,
        input: &Input,
        earlier: Option<Earlier>,
        is_suspect: bool,
    ) -> Result<(), CliError> {
        let (destination, options) = (self.destination, self.options);
        let has_schemas =
            patiently(options.patience, || destination.enforces_schemas(&options.boundary)).await.0?;
        // With `misfits`, the import asks about each event itself.
        let validates = if has_schemas { options.misfits.is_none() } else { is_suspect };
        if !validates && earlier != Some(Earlier::OtherFlags) {
            return Ok(());
        }
        // A progress file knows nothing of flags.
        let skip_lines = if earlier == Some(Earlier::OtherFlags) { 0 } else { options.skip_lines };
        let options = ImportOptions {
            misfits: validates.then_some(Invalid::Stop),
            earlier,
            skip_lines,
            ..options.clone()
        };
        let entries = Entries::read(input.to(Purpose::Lookup), options.batch, self.invalid);
        let mut planner = Planner::new(destination, &options, entries).rehearsing();
        self.bar.reset();
        while let Some(batch) = planner.next().await? {
            self.bar.inc(batch.events.len() as u64 + batch.left_out.events());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
