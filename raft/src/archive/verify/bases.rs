//! Checks all bases in one pass over their distinct objects.
//!
//! Each base has its parts in key order. So reading all parts in key order gives every base its own in the right order.

use std::collections::BTreeMap;

use bytes::{Buf, Bytes, buf};
use futures::{StreamExt, stream};
use tidemark_proto::record::ArchiveBase;
use tidemark_state_machine::StateDigest;

use super::Verified;
use crate::{
    Operation,
    archive::{Archive, Damage, Result, base, parts},
    backup::{ReadError, Reader},
};

const READ_AHEAD: usize = 2;

/// How far one base has been read.
enum Reading {
    NotBegun,
    Rows(Box<Reader<buf::Reader<Bytes>>>),
    Intact(StateDigest),
    Damaged,
}

impl Reading {
    /// Takes the next bytes of the base, which end between two records of its backup.
    fn add(&mut self, bytes: Bytes) -> Result<(), ReadError> {
        let mut reader = match std::mem::replace(self, Self::Damaged) {
            Self::NotBegun => Box::new(Reader::open(bytes.reader())?),
            Self::Rows(mut reader) => {
                *reader.input_mut() = bytes.reader();
                reader
            }
            ended @ (Self::Intact(_) | Self::Damaged) => {
                *self = ended;
                return Ok(());
            }
        };
        while !reader.input_mut().get_ref().is_empty() {
            if reader.next_rows()?.is_none() {
                *self = Self::Intact(reader.digest());
                return Ok(());
            }
        }
        // Even an empty slice would keep the object in memory.
        *reader.input_mut() = Bytes::new().reader();
        *self = Self::Rows(reader);
        Ok(())
    }
}

/// What was found of the bases.
pub(super) struct CheckedBases {
    /// Of the intact ones, by their records.
    pub(super) digests: BTreeMap<u64, StateDigest>,
    /// For each damaged object, the record of the newest base that needs it.
    pub(super) needed_by: BTreeMap<String, u64>,
}

struct Check<'a> {
    bases: &'a [ArchiveBase],
    /// One for each base.
    readings: Vec<Reading>,
    needed_by: BTreeMap<String, u64>,
    found: &'a mut Verified,
}

impl Check<'_> {
    /// Gives the content of the object `name` to the bases at the places `users`. If it has none, they are damaged.
    fn give(&mut self, name: &str, content: Result<Bytes>, users: &[usize]) -> Result<()> {
        let content = self.found.note(content)?;
        for at in users.iter().copied() {
            let is_usable = match &content {
                Some(content) => {
                    let added = self.readings[at].add(content.clone());
                    self.found.note(added.map_err(|error| Damage::Base(error).of(name)))?.is_some()
                }
                None => false,
            };
            if !is_usable {
                self.readings[at] = Reading::Damaged;
                self.needed_by.insert(name.to_owned(), self.bases[at].record);
            }
        }
        Ok(())
    }
}

impl Archive {
    /// Reads each object of `bases` once, and goes on after one that is damaged.
    pub(super) async fn check_bases(
        &self,
        bases: &[ArchiveBase],
        found: &mut Verified,
    ) -> Result<CheckedBases> {
        let readings = bases.iter().map(|_| Reading::NotBegun).collect();
        let mut check = Check { bases, readings, needed_by: BTreeMap::new(), found };
        // By first key and name, each with the places of its bases. The parts of a base without a list sort by their names.
        let mut objects = BTreeMap::<(Bytes, String), Vec<usize>>::new();
        let mut tails = Vec::new();
        for (at, base) in bases.iter().enumerate() {
            if !parts::is_shared(base) {
                objects.extend(
                    (1..=base.parts).map(|part| ((Bytes::new(), base::part_name(base, part)), vec![at])),
                );
                continue;
            }
            let name = parts::list_name(base);
            let list = match self.read_list(name.clone()).await {
                Ok(list) => list,
                Err(error) => {
                    check.give(&name, Err(error), &[at])?;
                    continue;
                }
            };
            // Slices would keep all lists in memory.
            check.give(&name, Ok(Bytes::copy_from_slice(&list.head)), &[at])?;
            tails.push((at, name, Bytes::copy_from_slice(&list.tail)));
            for part in &list.parts {
                objects
                    .entry((Bytes::copy_from_slice(&part.first_key), parts::name(part)))
                    .or_default()
                    .push(at);
            }
        }

        let operation = Operation::begin("reads the bases", objects.len() as u64);
        let read = async |((_, name), users): ((Bytes, String), Vec<usize>)| {
            let content = self.read(name.clone()).await.map(|(_, content)| content);
            (name, content, users)
        };
        let mut parts = stream::iter(objects).map(read).buffered(READ_AHEAD);
        while let Some((name, content, users)) = parts.next().await {
            check.give(&name, content, &users)?;
            operation.add(1);
        }
        for (at, name, tail) in tails {
            check.give(&name, Ok(tail), &[at])?;
        }

        let mut digests = BTreeMap::new();
        for (base, reading) in bases.iter().zip(check.readings) {
            match reading {
                Reading::Intact(digest) => _ = digests.insert(base.record, digest),
                Reading::Damaged => {}
                Reading::NotBegun | Reading::Rows(_) => {
                    check.found.note::<()>(Err(Damage::Undecodable.of(base::first_name(base))))?;
                }
            }
        }
        Ok(CheckedBases { digests, needed_by: check.needed_by })
    }
}
