//! Gives the space of free pages back to the file system, as holes in the database file.
//!
//! `VACUUM` needs room for a second copy, and `auto_vacuum` cannot be switched on for an existing file. The free list is a chain
//! of trunk pages, each of which names leaf pages. SQLite never uses the content of a leaf
//! (<https://sqlite.org/fileformat2.html#the_freelist>), and it adds and takes pages at the head of the chain.

use std::{
    fs::File,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use rustix::io::Errno;

use crate::{
    error::{Damage, Error, Result},
    platform::punch_hole,
};

/// Less free space than this stays in the file for SQLite to reuse.
const WORTHWHILE_BYTES: u64 = 2 << 20;

/// Flushes and checkpoints wait while holes are made.
const ROUND: Duration = Duration::from_millis(250);

/// Where the file's header has the number of pages, the first trunk, and the number of free pages.
const HEADER_NUMBERS: u64 = 28;

/// The free pages of one database. Drop it after all connections: closing the file ends their POSIX locks.
pub(super) struct FreePages {
    file: File,
    path: PathBuf,
    page_bytes: u64,
    /// Number of pages at the end of the list that were given back.
    returned: u64,
    can_make_holes: bool,
}

struct Trunk {
    page: u64,
    leaves: u64,
}

impl FreePages {
    pub(super) fn open(path: &Path, page_bytes: u64) -> Result<Self> {
        let file = File::options().read(true).write(true).open(path);
        let file = file.map_err(|error| Error::io("open", path, error))?;
        Ok(Self { file, path: path.to_owned(), page_bytes, returned: 0, can_make_holes: true })
    }

    /// Notes how many pages are free now, and says whether enough of them take space.
    pub(super) fn observe(&mut self, free_pages: u64) -> bool {
        self.returned = self.returned.min(free_pages);
        self.can_make_holes && (free_pages - self.returned) * self.page_bytes >= WORTHWHILE_BYTES
    }

    /// Makes holes for one round. The last checkpoint must be complete, and no other may run meanwhile: then neither a reader nor
    /// a recovery needs a page that the file calls free. Commits may go on, because they write to the WAL only.
    pub(super) fn give_back(&mut self) -> Result<()> {
        let header = self.numbers(HEADER_NUMBERS, 3)?;
        let (pages, first, free) = (header[0], header[1], header[2]);
        let trunks = self.trunks(pages, first, free)?;
        let (began, mut passed) = (Instant::now(), 0);
        for trunk in trunks.iter().rev() {
            passed += 1 + trunk.leaves;
            if passed <= self.returned {
                continue;
            }
            let mut leaves = self.numbers(self.offset(trunk.page) + 8, trunk.leaves)?;
            if !leaves.iter().all(|leaf| (2..=pages).contains(leaf)) {
                return Err(self.damaged());
            }
            leaves.sort_unstable();
            match leaves.chunk_by(|one, next| one + 1 == *next).try_for_each(|run| self.punch(run)) {
                Ok(()) => self.returned = passed,
                // A hole can need a block of metadata. The next round tries again.
                Err(Errno::NOSPC | Errno::DQUOT) => break,
                Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::INVAL | Errno::PERM) => {
                    tracing::info!(file = %self.path.display(), "the file system cannot take free pages back; SQLite will use them again");
                    self.can_make_holes = false;
                    break;
                }
                Err(error) => return Err(Error::io("free space in", &self.path, error.into())),
            }
            if began.elapsed() >= ROUND {
                break;
            }
        }
        Ok(())
    }

    /// The whole chain, if it agrees with the header: a damaged one may name pages that are in use.
    fn trunks(&self, pages: u64, first: u64, free: u64) -> Result<Vec<Trunk>> {
        let (mut trunks, mut page, mut found) = (Vec::new(), first, 0);
        while (2..=pages).contains(&page) && found < free {
            let head = self.numbers(self.offset(page), 2)?;
            let (next, leaves) = (head[0], head[1]);
            if leaves > self.page_bytes / 4 - 2 {
                break;
            }
            trunks.push(Trunk { page, leaves });
            (page, found) = (next, found + 1 + leaves);
        }
        if page == 0 && found == free { Ok(trunks) } else { Err(self.damaged()) }
    }

    fn punch(&self, run: &[u64]) -> rustix::io::Result<()> {
        punch_hole(&self.file, self.offset(run[0]), run.len() as u64 * self.page_bytes)
    }

    fn offset(&self, page: u64) -> u64 {
        (page - 1) * self.page_bytes
    }

    fn numbers(&self, offset: u64, count: u64) -> Result<Vec<u64>> {
        let mut bytes = vec![0; 4 * count as usize];
        self.file.read_exact_at(&mut bytes, offset).map_err(|error| Error::io("read", &self.path, error))?;
        Ok(bytes.as_chunks::<4>().0.iter().map(|number| u32::from_be_bytes(*number).into()).collect())
    }

    fn damaged(&self) -> Error {
        let source = Some("the list of free pages does not agree with the header".into());
        Error::Corruption { damage: Damage::Structure("SQLite"), path: self.path.clone(), source }
    }
}
