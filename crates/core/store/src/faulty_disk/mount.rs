//! Mounted faulty disk: the [`Disk`] that the code under test uses, until the next crash.
//!
//! `FaultyDisk::mount` creates one for each start of a simulated process. A call returns an error if a fault
//! was scheduled for it or if the disk is full. After a crash or a power loss every call returns an error.

use super::content::Content;
use super::{DiskState, INJECTED, NameChange, Operation, OperationResult};
use crate::disk::{Disk, DiskFile, OpenMode, Space};
use parking_lot::{Mutex, MutexGuard};
use std::io;
use std::sync::Arc;

pub(super) struct Mount {
    pub(super) state: Arc<Mutex<DiskState>>,
    pub(super) boot: u64,
}

impl Disk for Mount {
    fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = enter(&self.state, self.boot, Operation::Read)?;
        let content = match state.file(path) {
            Some(file) => file.clone(),
            None if mode == OpenMode::Existing => return Err(io::ErrorKind::NotFound.into()),
            None => {
                let number = state.create(path, Content::default());
                state.files[&number].clone()
            }
        };
        if mode == OpenMode::Truncate {
            content.lock().set_len(0);
        }
        Ok(Arc::new(OpenFile { state: self.state.clone(), boot: self.boot, content }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = enter(&self.state, self.boot, Operation::Rename)?;
        // The rename becomes visible even after an injected fault: an error does not prove that nothing
        // happened.
        let result = state.next_result(Operation::Rename);
        let file = *state.names.get(from).ok_or(io::ErrorKind::NotFound)?;
        state.change(NameChange::Rename { from: from.to_owned(), path: to.to_owned(), file });
        to_io_result(result)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        let mut state = enter(&self.state, self.boot, Operation::Remove)?;
        let result = state.next_result(Operation::Remove);
        if !state.names.contains_key(path) {
            return Err(io::ErrorKind::NotFound.into());
        }
        state.change(NameChange::Unbind { path: path.to_owned() });
        to_io_result(result)
    }

    fn open_dir(&self, directory: &str) -> io::Result<()> {
        self.sync_dir("")?;
        self.sync_dir(directory)
    }

    fn list(&self, directory: &str) -> io::Result<Vec<String>> {
        let state = enter(&self.state, self.boot, Operation::Read)?;
        Ok(state
            .names
            .keys()
            .filter(|path| directory_of(path) == directory)
            .map(|path| path.rsplit('/').next().unwrap_or(path).to_owned())
            .collect())
    }

    fn list_directories(&self) -> io::Result<Vec<String>> {
        let state = enter(&self.state, self.boot, Operation::Read)?;

        // A directory exists only in the paths of its files. They are sorted, so equal names are adjacent.
        let mut names =
            Vec::from_iter(state.names.keys().filter_map(|path| Some(path.split_once('/')?.0.to_owned())));
        names.dedup();
        Ok(names)
    }

    fn sync_dir(&self, directory: &str) -> io::Result<()> {
        let mut state = enter(&self.state, self.boot, Operation::SyncDir)?;
        let result = state.next_result(Operation::SyncDir);
        if matches!(result, OperationResult::Works) {
            state.make_names_durable(|path| directory_of(path) == directory);
        }
        to_io_result(result)
    }

    fn space(&self) -> io::Result<Space> {
        let state = enter(&self.state, self.boot, Operation::Read)?;
        Ok(Space { available: state.capacity.saturating_sub(state.used()), total: state.capacity })
    }

    fn locate(&self, path: &str) -> String {
        format!("memory:/{path}")
    }
}

fn directory_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

struct OpenFile {
    state: Arc<Mutex<DiskState>>,
    boot: u64,
    content: Arc<Mutex<Content>>,
}

impl OpenFile {
    /// Fails if the disk has no space to write `written` bytes and to extend the file to `len`.
    fn check_room(&self, state: &DiskState, len: u64, written: usize) -> io::Result<()> {
        let grows_by = len.saturating_sub(self.content.lock().len);
        let taken = if state.is_copy_on_write { grows_by.max(written as u64) } else { grows_by };
        if taken > 0 && state.used().saturating_add(taken) > state.capacity {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}

impl DiskFile for OpenFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let _state = enter(&self.state, self.boot, Operation::Read)?;
        let content = self.content.lock();
        if offset + buffer.len() as u64 > content.len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        content.read(buffer, offset);
        Ok(())
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut state = enter(&self.state, self.boot, Operation::Write)?;
        self.check_room(&state, offset + bytes.len() as u64, bytes.len())?;
        let result = state.next_result(Operation::Write);
        self.content.lock().write(bytes, offset);
        to_io_result(result)
    }

    fn write_durable_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut state = enter(&self.state, self.boot, Operation::WriteDurable)?;
        self.check_room(&state, offset + bytes.len() as u64, bytes.len())?;

        let mut content = self.content.lock();
        if let Some(part) = state.torn_part(bytes) {
            content.write(part, offset);
            content.persist_range(offset, part.len());
            return Err(power_lost());
        }

        // After a fault the bytes are written but not synced, so the next crash decides which sectors stay.
        let result = state.next_result(Operation::WriteDurable);
        content.write(bytes, offset);
        if matches!(result, OperationResult::Works) {
            content.persist_range(offset, bytes.len());
        }
        to_io_result(result)
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = enter(&self.state, self.boot, Operation::Sync)?;
        let result = state.next_result(Operation::Sync);
        if matches!(result, OperationResult::Works) {
            self.content.lock().persist_all();
        }
        to_io_result(result)
    }

    fn len(&self) -> io::Result<u64> {
        let _state = enter(&self.state, self.boot, Operation::Read)?;
        Ok(self.content.lock().len)
    }

    fn set_len(&self, bytes: u64) -> io::Result<()> {
        let mut state = enter(&self.state, self.boot, Operation::Write)?;
        self.check_room(&state, bytes, 0)?;
        let result = state.next_result(Operation::Write);
        self.content.lock().set_len(bytes);
        to_io_result(result)
    }
}

/// Begins an operation: calls the hook without holding the lock, then checks that no crash has happened since
/// the mount.
fn enter(state: &Mutex<DiskState>, boot: u64, operation: Operation) -> io::Result<MutexGuard<'_, DiskState>> {
    let hook = state.lock().hook.clone();
    if let Some(hook) = hook {
        hook(operation);
    }

    let mut state = state.lock();
    if state.boot != boot || !state.powered {
        return Err(power_lost());
    }

    match operation {
        Operation::Read => state.operations.reads += 1,
        Operation::Write => state.operations.writes += 1,
        Operation::WriteDurable => state.operations.durable_writes += 1,
        Operation::Sync | Operation::SyncDir => state.operations.syncs += 1,
        Operation::Rename | Operation::Remove => {}
    }
    Ok(state)
}

/// Returns the result of an operation. After a power loss, the crash decides whether it took effect.
fn to_io_result(result: OperationResult) -> io::Result<()> {
    match result {
        OperationResult::Works => Ok(()),
        OperationResult::PowerLost => Err(power_lost()),
        OperationResult::Fails => Err(input_output_error()),
    }
}

fn power_lost() -> io::Error {
    io::Error::other(format!("the disk has lost power ({INJECTED})"))
}

fn input_output_error() -> io::Error {
    io::Error::other(format!("input/output error ({INJECTED})"))
}
