//! An export and its import without files or a client, for the simulator.

use std::error::Error;

use tidemark_proto::v1;
use tidemark_raft::backup::Reader;

use super::{Part, import::imported_row, line, parts};

/// What an import sends.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct ImportContent {
    /// With the new name.
    pub definition: v1::BoundaryDefinition,
    /// In the order of their keys.
    pub rows: Vec<v1::ImportedRow>,
    /// Those that users created.
    pub indexes: Vec<v1::IndexDefinition>,
    /// Lacks the incarnation.
    pub finish: v1::FinishImportRequest,
    /// The number of undecided events that the commands report.
    pub left_out: u64,
}

impl ImportContent {
    /// Exports `boundary` from `backup` as lines, and reads them for an import as `name`.
    ///
    /// # Errors
    ///
    /// If the backup or the lines cannot be read.
    pub fn of(backup: &[u8], boundary: &str, name: &str) -> Result<Self, Box<dyn Error>> {
        let (mut lines, mut decoder, mut content) = (Vec::new(), line::Decoder::default(), Self::default());
        parts::visit(Reader::open(backup)?, boundary, |part, _| {
            lines.extend(line::encode(&part));
            true
        })?;
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            decoder.next(line)?.into_iter().for_each(|part| content.add(part, name));
        }
        decoder.finish()?;
        Ok(content)
    }

    fn add(&mut self, part: Part, name: &str) {
        match part {
            Part::Head(mut head) => {
                name.clone_into(&mut head.definition.name);
                (self.finish, self.definition) = (head.finish_request(0), head.definition);
            }
            Part::Rows(rows) => self.rows.extend(rows.into_iter().map(|row| imported_row(row, Some(name)))),
            Part::Index(index) => self.indexes.push(index),
            Part::End { left_out, .. } => self.left_out = left_out,
        }
    }
}
