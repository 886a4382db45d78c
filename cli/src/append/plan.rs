//! Cuts the events of an input into saves, and leaves out those that the boundary has already.

use futures::future::OptionFuture;
use tidemark_client::Error;
use tidemark_proto::v1::{EventToSave, Tracking, ValidateEventsRequest};
use tidemark_server::config::limits::Limits;

use super::{
    ImportOptions,
    destination::{Destination, patiently},
    entries::{Entries, Entry, Invalid, MAX_BATCH_BYTES},
    identity::{Chain, MARKED_EVENTS_MAX, Scope, marked_events},
    input::Prefix,
    limits,
    origin::Earlier,
    stored_ids::{Stored, StoredIds},
    tally::{LeftOut, Lines},
};
use crate::{exit::CliError, output};

/// No save has covered more than this, so a mark that counts larger events is of another input.
const MARKED_BYTES_MAX: usize = 16 * MAX_BATCH_BYTES;

/// The next part of the input.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Batch {
    /// The events to save together; none if all are left out.
    pub events: Vec<EventToSave>,
    /// The line of each of them, from 1.
    pub lines: Vec<u64>,
    /// The idempotency key of the save.
    pub key: String,
    /// The mark that the save leaves.
    pub mark: Option<Tracking>,
    /// The text mark, if it is the first save.
    pub text_mark: Option<Tracking>,
    /// The input up to the end of this part.
    pub prefix: Option<Prefix>,
    /// What is not saved of this part.
    pub left_out: LeftOut,
}

/// Goes through one input.
pub struct Planner<'a> {
    destination: &'a dyn Destination,
    options: &'a ImportOptions,
    entries: Entries,
    /// Of the events before `entries`.
    chain: Chain,
    /// Whether an earlier import began with some of these.
    has_known_beginning: bool,
    stored_ids: Option<StoredIds>,
    enforces_schemas: Option<bool>,
    limits: Option<Limits>,
    text_mark: Option<Tracking>,
    is_rehearsal: bool,
}

/// What the marks say of the next events.
enum Marked {
    /// A save has covered this many.
    Events(usize),
    /// None has. The marks of this many other inputs stand in the place.
    Forks(u32),
}

impl<'a> Planner<'a> {
    pub fn new(destination: &'a dyn Destination, options: &'a ImportOptions, entries: Entries) -> Self {
        let chain = Chain::start(&options.scope);
        Self {
            destination,
            options,
            entries,
            chain,
            has_known_beginning: false,
            stored_ids: None,
            enforces_schemas: None,
            limits: None,
            text_mark: options.text_mark.clone(),
            is_rehearsal: false,
        }
    }

    /// Prints nothing, and asks for misfits also in a boundary without schemas.
    #[must_use]
    pub fn rehearsing(self) -> Self {
        Self { is_rehearsal: true, enforces_schemas: Some(true), ..self }
    }

    /// The line of the last event that the first `saves` marks cover, or those that there are; 0 if there is none.
    ///
    /// # Errors
    /// The cluster does not say what it has.
    pub async fn imported_lines(mut self, saves: usize) -> Result<u64, CliError> {
        let mut line = 0;
        for _ in 0..saves {
            let marked = async {
                let first = self.entries.peek(1, usize::MAX).await?.first().map(|entry| entry.digest);
                OptionFuture::from(first.map(|first| self.marked(first))).await.transpose()
            };
            match marked.await {
                Ok(Some(Marked::Events(events))) => {
                    line = self.pass(events).last().map_or(line, |entry| entry.line)
                }
                Ok(_) | Err(CliError::Line { .. }) => break,
                Err(error) => return Err(error),
            }
        }
        Ok(line)
    }

    /// The next batch; nothing at the end of the input.
    ///
    /// # Errors
    /// The input is wrong within the batch, or the cluster does not say what it has.
    pub async fn next(&mut self) -> Result<Option<Batch>, CliError> {
        let first = loop {
            match self.entries.peek(1, usize::MAX).await?.first() {
                Some(entry) if entry.line <= self.options.skip_lines => drop(self.pass(1)),
                first => break first.map(|entry| entry.digest),
            }
        };
        let mut batch = match first {
            None => Batch::default(),
            Some(_) if !self.options.observations.is_empty() => self.conditional().await?,
            Some(first) if !self.options.scope.has_marks() => self.unknown(first, 0).await?,
            Some(first) => match self.marked(first).await? {
                Marked::Events(events) => self.known(events),
                Marked::Forks(forks) => self.unknown(first, forks).await?,
            },
        };
        batch.left_out.invalid = self.entries.take_invalid();
        self.leave_out_misfits(&mut batch).await?;
        batch.text_mark = self.text_mark.take_if(|_| !batch.events.is_empty());
        Ok((batch != Batch::default()).then_some(batch))
    }

    /// They stay in the chain and under the mark, so that the file is still recognised after the schemas have changed.
    async fn leave_out_misfits(&mut self, batch: &mut Batch) -> Result<(), CliError> {
        let (destination, options) = (self.destination, self.options);
        let Some(invalid) = options.misfits.filter(|_| !batch.events.is_empty()) else { return Ok(()) };
        if self.enforces_schemas.is_none() {
            self.enforces_schemas = Some(
                patiently(options.patience, || destination.enforces_schemas(&options.boundary)).await.0?,
            );
        }
        if self.enforces_schemas != Some(true) {
            return Ok(());
        }
        let request = || ValidateEventsRequest {
            boundary: options.boundary.clone(),
            events: batch.events.clone(),
            consistency: options.observations.clone(),
        };
        let misfits = patiently(options.patience, || destination.misfits(request())).await.0?;
        for (removed, misfit) in misfits.into_iter().enumerate() {
            let index = misfit.index as usize - removed;
            batch.events.remove(index);
            let text = format!(
                "{}:{}: {}",
                options.label,
                batch.lines.remove(index),
                output::printable(&misfit.why)
            );
            match invalid {
                Invalid::Stop => return Err(CliError::Refused(text)),
                Invalid::Skip => batch.left_out.invalid.add(|| text),
            }
        }
        Ok(())
    }

    /// All events in one save. Its conditions decide whether they are new.
    async fn conditional(&mut self) -> Result<Batch, CliError> {
        let events = self.entries.peek(usize::MAX, MAX_BATCH_BYTES).await?.len();
        if self.entries.peek(events + 1, usize::MAX).await?.len() > events {
            return Err(CliError::Usage(
                "with --expect all events are one append, and these are too many for one: split the input",
            ));
        }
        let batch = batch_of(self.pass(events));
        Ok(Batch { key: self.chain.conditional_key(&self.options.observations), ..batch })
    }

    async fn marked(&mut self, first: blake3::Hash) -> Result<Marked, CliError> {
        let (destination, options, chain) = (self.destination, self.options, self.chain);
        let mut fork = 0;
        loop {
            let name = chain.mark_name(first, fork);
            let found = patiently(options.patience, || destination.mark(&options.boundary, &name)).await.0?;
            let Some(mark) = found else { return Ok(Marked::Forks(fork)) };
            let entries = self.entries.peek(marked_events(&mark).max(1), MARKED_BYTES_MAX).await?;
            if chain.after(entries.iter().map(|entry| entry.digest)).mark(name, entries.len()) == mark {
                return Ok(Marked::Events(entries.len()));
            }
            fork += 1;
        }
    }

    fn known(&mut self, events: usize) -> Batch {
        self.has_known_beginning = true;
        let Batch { lines, prefix, .. } = batch_of(self.pass(events));
        let mut batch = Batch { prefix, ..Batch::default() };
        lines.into_iter().for_each(|line| batch.left_out.imported.add(line));
        batch
    }

    async fn unknown(&mut self, first: blake3::Hash, forks: u32) -> Result<Batch, CliError> {
        let (name, is_growth) = (self.chain.mark_name(first, forks), self.chain.has_events() && forks == 0);
        let limits = match &self.limits {
            Some(known) => known,
            None => &*self.limits.insert(limits::of_node(self.destination, self.options).await?),
        };
        let wanted = self.entries.peek(self.options.batch.min(MARKED_EVENTS_MAX), MAX_BATCH_BYTES).await?;
        let events = limits::fitting(wanted, &self.options.boundary, limits);
        let mut batch = batch_of(self.pass(events));
        let is_decided_by_ids = self.leave_out_stored(&mut batch).await?;
        let may_repeat = !is_growth || batch.left_out.reused_ids != Lines::default();
        if let Some(line) =
            batch.lines.first().filter(|_| may_repeat && self.options.earlier == Some(Earlier::OtherFlags))
        {
            return Err(CliError::Refused(format!(
                "{}:{line}: this file was imported before with other flags, which gave other events from here on; nothing was \
                 written. Give the earlier flags, or a new --key NAME to write all events again",
                self.options.label
            )));
        }
        if forks > 0
            && !is_decided_by_ids
            && let Some(line) = batch.lines.first()
        {
            let place = format!("{}:{line}", self.options.label);
            if self.has_known_beginning {
                return Err(CliError::Diverged { place });
            }
            if !self.is_rehearsal {
                output::note(format!(
                    "{place}: an earlier input began with the same event but went on differently, so this one counts as new"
                ));
            }
        }
        batch.mark = self.options.scope.has_marks().then(|| self.chain.mark(name.clone(), events));
        Ok(Batch { key: name, ..batch })
    }

    /// Says whether the ids have told of every event whether it is new.
    async fn leave_out_stored(&mut self, batch: &mut Batch) -> Result<bool, Error> {
        let with_ids = batch.events.iter().filter(|event| !event.event_id.is_empty()).count();
        if self.options.scope != Scope::Files || with_ids == 0 {
            return Ok(false);
        }
        let stored_ids = match &mut self.stored_ids {
            Some(loaded) => loaded,
            empty => empty.insert(load_ids(self.destination, self.options, self.is_rehearsal).await?),
        };
        let found = stored_ids.find(self.destination, self.options, &batch.events).await?;
        let is_decided = with_ids == found.len() && stored_ids.searched_only.is_none();
        let all = std::mem::take(&mut batch.events).into_iter().zip(std::mem::take(&mut batch.lines));
        for ((event, line), stored) in all.zip(found) {
            match stored {
                Stored::Same => batch.left_out.stored.add(line),
                Stored::Other | Stored::Nothing => {
                    if stored == Stored::Other {
                        batch.left_out.reused_ids.add(line);
                    }
                    batch.events.push(event);
                    batch.lines.push(line);
                }
            }
        }
        Ok(is_decided)
    }

    /// Takes events that were peeked at, and moves the chain after them.
    fn pass(&mut self, events: usize) -> Vec<Entry> {
        let entries = self.entries.take(events);
        self.chain = self.chain.after(entries.iter().map(|entry| entry.digest));
        entries
    }
}

fn batch_of(entries: Vec<Entry>) -> Batch {
    let prefix = entries.last().and_then(|entry| entry.prefix);
    let (events, lines) = entries.into_iter().map(|entry| (entry.event, entry.line)).unzip();
    Batch { events, lines, prefix, ..Batch::default() }
}

async fn load_ids(
    destination: &dyn Destination,
    options: &ImportOptions,
    is_quiet: bool,
) -> Result<StoredIds, Error> {
    let stored_ids = StoredIds::load(destination, options).await?;
    if let Some(events) = stored_ids.searched_only.filter(|_| !is_quiet) {
        output::warn(format!(
            "the ids of this file are looked for among the newest {} only; to search all: tidemark index create {} by_id \
             --field @id --wait",
            output::counted(events, "event"),
            options.boundary
        ));
    }
    Ok(stored_ids)
}
