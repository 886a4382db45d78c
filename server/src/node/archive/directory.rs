//! An archive in a directory, which may be on a network file system.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream::BoxStream};
use rustix::{
    fs::{CWD, RenameFlags, renameat_with},
    io::Errno,
};
use tidemark_raft::archive::Store;
use tokio::{sync::mpsc, task::spawn_blocking};
use tokio_stream::wrappers::ReceiverStream;

use super::check_size;

pub(super) struct Directory {
    /// It is never created: a missing one is a mistake, or is not mounted.
    pub(super) root: PathBuf,
    pub(super) bytes_max: u64,
}

impl Directory {
    /// Runs `job` with the path of `name`. Nothing if that does not exist.
    async fn with<T: Send + 'static>(
        &self,
        name: &str,
        job: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<Option<T>> {
        let (root, path) = (self.root.clone(), self.root.join(name));
        let done = spawn_blocking(move || {
            let done = unless(ErrorKind::NotFound, job(&path));
            let done = done
                .and_then(|done| if done.is_none() { fs::metadata(&root).map(|_| None) } else { Ok(done) });
            done.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", root.display())))
        });
        done.await?
    }
}

#[async_trait]
impl Store for Directory {
    async fn create(&self, name: &str, content: Bytes) -> io::Result<bool> {
        let depth = name.matches('/').count();
        let created = self.with(name, move |path| {
            let folder = parent(path);
            create_folder(folder, depth)?;
            // What a crash leaves begins with the object's name, and expires with it.
            let temporary = path.with_extension(format!("{}.tmp", uuid::Uuid::new_v4().simple()));
            let mut file = File::create_new(&temporary)?;
            let linked = file
                .write_all(&content)
                .and_then(|()| file.sync_all())
                .and_then(|()| publish(&temporary, path));
            unless(ErrorKind::NotFound, fs::remove_file(&temporary))?;
            let is_new = unless(ErrorKind::AlreadyExists, linked)?.is_some();
            File::open(folder)?.sync_all().map(|()| is_new)
        });
        created.await?.ok_or_else(|| ErrorKind::NotFound.into())
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        let bytes_max = self.bytes_max;
        self.with(name, move |path| {
            check_size(fs::metadata(path)?.len(), bytes_max)?;
            fs::read(path).map(Bytes::from)
        })
        .await
    }

    async fn list(&self, folder: &str, after: &str) -> io::Result<BoxStream<'static, io::Result<String>>> {
        self.with(folder, |path| fs::metadata(path)).await?;
        let (root, folder, after) = (self.root.clone(), folder.to_owned(), after.to_owned());
        let (names, received) = mpsc::channel(1_024);
        spawn_blocking(move || {
            let send = |name| {
                if name > after { names.blocking_send(Ok(name)).map_err(io::Error::other) } else { Ok(()) }
            };
            if let Err(error) = walk(&root, &folder, &send) {
                // The receiver may be gone.
                let _ = names.blocking_send(Err(error));
            }
        });
        Ok(ReceiverStream::new(received).boxed())
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        let deleted = self.with(name, |path| {
            fs::remove_file(path)?;
            // A scrub counts on it.
            File::open(parent(path))?.sync_all()?;
            // This fails until the last part of a base is gone.
            let _ = fs::remove_dir(parent(path));
            Ok(())
        });
        deleted.await.map(drop)
    }
}

/// Gives a complete file its name, in one step that fails if the name exists. The fencing of writers depends on that.
fn publish(temporary: &Path, path: &Path) -> io::Result<()> {
    let refusal = match fs::hard_link(temporary, path) {
        Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::Unsupported) => error,
        linked => return linked,
    };
    match renameat_with(CWD, temporary, CWD, path, RenameFlags::NOREPLACE) {
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => Err(io::Error::new(
            ErrorKind::Unsupported,
            format!(
                "the file system has neither hard links nor a rename that never replaces a file, so choose another: {refusal}"
            ),
        )),
        renamed => Ok(renamed?),
    }
}

fn unless<T>(kind: ErrorKind, result: io::Result<T>) -> io::Result<Option<T>> {
    result.map(Some).or_else(|error| if error.kind() == kind { Ok(None) } else { Err(error) })
}

fn parent(path: &Path) -> &Path {
    path.parent().expect("it is below the root")
}

/// Creates at most `depth` levels, durably.
fn create_folder(folder: &Path, depth: usize) -> io::Result<()> {
    if depth == 0 || folder.is_dir() {
        return Ok(());
    }
    create_folder(parent(folder), depth - 1)?;
    unless(ErrorKind::AlreadyExists, fs::create_dir(folder))?;
    File::open(parent(folder))?.sync_all()
}

fn walk(root: &Path, folder: &str, visit: &dyn Fn(String) -> io::Result<()>) -> io::Result<()> {
    for entry in unless(ErrorKind::NotFound, fs::read_dir(root.join(folder)))?.into_iter().flatten() {
        let entry = entry?;
        let name = format!("{folder}/{}", entry.file_name().to_string_lossy());
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            walk(root, &name, visit)?
        } else {
            visit(name)?
        }
    }
    Ok(())
}
