//! A simulated disk for single-threaded tests.
//!
//! The disk tracks which file contents and directory entries have been fsynced, so a simulated
//! power cut can discard everything that POSIX allows to be lost. Each simulated host has one
//! directory, and everything below it is on that host's disk.
//!
//! This module replaces `disk` in unit tests. Threads without a simulated disk use the real one.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::{Bound, Deref};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

pub use real::{FileMetadata, FileMode};

use crate::sys::clock;
use crate::sys::clock::simulated::SeededRng;

#[path = "../../sys/files/disk.rs"]
mod real;

#[derive(Debug, Default)]
struct Content {
    bytes: Vec<u8>,
    /// The number of bytes that are durable.
    synced: usize,
    /// Set after a failed fsync. Bytes from this offset never become durable, because Linux marks
    /// their pages clean.
    lost_from: Option<usize>,
    /// The modification time, measured from the Unix epoch.
    modified: Duration,
    inode: u64,
}

/// An inode, which may have several names or none.
type Node = Arc<Mutex<Content>>;

fn lock(node: &Node) -> MutexGuard<'_, Content> {
    node.lock().expect("simulated file")
}

/// A path as a map key. It sorts like a normalised [`Path`], without the cost of parsing components.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Key(PathBuf);

impl Key {
    fn of(path: &Path) -> Key {
        Key(path.to_path_buf())
    }
}

impl Deref for Key {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.0
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Key) -> Ordering {
        let [ours, theirs] = [self, other].map(|key| key.as_os_str().as_encoded_bytes());
        let rank = |byte: u8| if std::path::is_separator(byte.into()) { 0 } else { byte };
        match ours.iter().zip(theirs).find(|(a, b)| a != b && rank(**a) != rank(**b)) {
            Some((a, b)) => rank(*a).cmp(&rank(*b)),
            None => ours.len().cmp(&theirs.len()),
        }
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Key) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// A directory change that is not durable yet.
#[derive(Debug, Clone)]
enum Change {
    Link(PathBuf, Node),
    Unlink(PathBuf),
    Rename(PathBuf, PathBuf),
}

/// The faults injected into the hosts' disks.
#[derive(Debug, Default)]
struct Faults {
    /// The number of operations left before the disk fails, and the failure mode.
    failing: BTreeMap<PathBuf, (u64, Failing)>,
    /// The remaining free space, if limited, and whether the disk reports it.
    free: BTreeMap<PathBuf, (u64, bool)>,
    /// How long each sync takes.
    slow: BTreeMap<PathBuf, Duration>,
    /// How long all syncs took since the last call of [`took`].
    took: Duration,
}

type SharedFaults = Arc<Mutex<Faults>>;

/// The number of operations needed to replace a small file.
const SMALL_FILE: u64 = 4;

/// A disk failure mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failing {
    /// The disk is full. Data that is already written can still be synced.
    Full,
    /// The disk is full, and another process takes any space that is freed.
    Taken,
    /// I/O fails. Data from a failed fsync is lost, even if a later fsync succeeds.
    Broken,
    /// No new files can be created, but existing files can grow.
    NoInodes,
    /// The disk is read-only.
    ReadOnly,
}

/// The state of the simulated disk.
#[derive(Debug, Default)]
pub struct Disk {
    dirs: BTreeSet<Key>,
    names: BTreeMap<Key, Node>,
    durable: BTreeMap<Key, Node>,
    changes: Vec<Change>,
    faults: SharedFaults,
    inodes: u64,
}

thread_local! {
    static DISK: RefCell<Option<Disk>> = const { RefCell::new(None) };
}

/// The thread's disk is simulated until this is dropped.
#[derive(Debug)]
pub struct Simulated(());

impl Drop for Simulated {
    fn drop(&mut self) {
        DISK.with(|disk| *disk.borrow_mut() = None);
    }
}

/// Gives this thread an empty simulated disk.
pub fn start() -> Simulated {
    DISK.with(|disk| *disk.borrow_mut() = Some(Disk::default()));
    Simulated(())
}

/// Calls `what` with the thread's simulated disk. Returns `None` if it has none.
pub fn with<T>(what: impl FnOnce(&mut Disk) -> T) -> Option<T> {
    DISK.with(|disk| disk.borrow_mut().as_mut().map(what))
}

/// Returns the time spent in fsync since the last call. The caller should keep the simulated thread
/// idle for that long.
pub fn took() -> Duration {
    let took = |disk: &mut Disk| std::mem::take(&mut disk.faults.lock().expect("faults").took);
    with(took).unwrap_or_default()
}

/// Runs a job as if on another thread, so that its fsyncs don't delay the caller.
pub fn beside(job: impl FnOnce()) {
    let before = took();
    job();
    with(|disk| disk.faults.lock().expect("faults").took = before);
}

/// Returns whether an fsync has taken any time since the last call of [`took`].
pub fn is_awaited() -> bool {
    with(|disk| !disk.faults.lock().expect("faults").took.is_zero()).unwrap_or_default()
}

fn not_found() -> io::Error {
    io::ErrorKind::NotFound.into()
}

/// Counts an operation on the disk that contains `path`, and fails if that disk is failing.
fn spend(faults: &SharedFaults, path: &Path) -> io::Result<()> {
    let mut faults = faults.lock().expect("faults");
    for (host, (left, failing)) in faults.failing.iter_mut() {
        if path.starts_with(host) {
            let has_room = (*failing == Failing::NoInodes).then_some(0);
            *left = left.checked_sub(1).or(has_room).ok_or_else(|| match failing {
                Failing::ReadOnly => io::ErrorKind::ReadOnlyFilesystem.into(),
                Failing::Broken => io::Error::other("the disk is broken"),
                _ => io::Error::from(io::ErrorKind::StorageFull),
            })?;
        }
    }
    Ok(())
}

/// Fails with the given reason if the disk containing `path` is in the given failure mode.
fn check(faults: &SharedFaults, path: &Path, how: Failing, why: io::ErrorKind) -> io::Result<()> {
    let faults = faults.lock().expect("faults");
    let mut failing = faults.failing.iter();
    let fails = failing.any(|(host, failing)| path.starts_with(host) && *failing == (0, how));
    if fails { Err(why.into()) } else { Ok(()) }
}

/// Counts an operation that needs no free space, and therefore succeeds on a full disk.
fn spend_in_place(faults: &SharedFaults, path: &Path) -> io::Result<()> {
    match spend(faults, path) {
        Err(error) if error.kind() == io::ErrorKind::StorageFull => Ok(()),
        done => done,
    }
}

/// Frees enough space on a full disk for one small file after a deletion.
fn make_room(faults: &SharedFaults, path: &Path) {
    let mut faults = faults.lock().expect("faults");
    for (host, (left, failing)) in faults.failing.iter_mut() {
        if path.starts_with(host) && *failing == Failing::Full {
            *left = SMALL_FILE.max(*left);
        }
    }
}

/// Resizes an allocation as far as free space allows, and returns its new size.
fn resize(faults: &SharedFaults, path: &Path, from: usize, to: usize) -> usize {
    let mut faults = faults.lock().expect("faults");
    let free = faults.free.iter_mut().find(|(host, _)| path.starts_with(host));
    let Some((_, (free, _))) = free else { return to };
    let to = to.min(from + *free as usize);
    *free = *free + from as u64 - to as u64;
    to
}

/// Like [`spend`], but for an fsync, which succeeds on a full disk and may be slow.
fn spend_on_sync(faults: &SharedFaults, path: &Path) -> io::Result<()> {
    let mut all = faults.lock().expect("faults");
    let slow = all.slow.iter().find(|(host, _)| path.starts_with(host));
    let takes = slow.map_or(Duration::ZERO, |(_, takes)| *takes);
    all.took += takes;
    let is_full = |(host, (_, failing)): (&PathBuf, &(u64, Failing))| {
        path.starts_with(host) && *failing != Failing::Broken
    };
    if all.failing.iter().any(is_full) {
        return Ok(());
    }
    drop(all);
    spend(faults, path)
}

impl Disk {
    fn node(&self, path: &Path) -> io::Result<&Node> {
        self.names.get(&Key::of(path)).ok_or_else(not_found)
    }

    fn opened(&self, path: &Path, node: Node) -> Opened {
        Opened { path: path.to_path_buf(), node, at: 0, faults: Arc::clone(&self.faults) }
    }

    fn open(&mut self, path: &Path) -> io::Result<Opened> {
        let node = Arc::clone(self.node(path)?);
        Ok(self.opened(path, node))
    }

    fn create(&mut self, path: &Path) -> io::Result<Opened> {
        spend(&self.faults, path)?;
        if !path.parent().is_some_and(|dir| self.dirs.contains(&Key::of(dir))) {
            return Err(not_found());
        }
        let node = match self.names.get(&Key::of(path)) {
            Some(node) => {
                let mut there = lock(node);
                resize(&self.faults, path, there.bytes.len(), 0);
                there.bytes.clear();
                (there.synced, there.lost_from) = (0, None);
                drop(there);
                Arc::clone(node)
            }
            None => self.link_new(path)?,
        };
        let file = self.opened(path, node);
        file.touch();
        Ok(file)
    }

    fn link_new(&mut self, path: &Path) -> io::Result<Node> {
        check(&self.faults, path, Failing::NoInodes, io::ErrorKind::StorageFull)?;
        self.inodes += 1;
        let node = Node::new(Mutex::new(Content { inode: self.inodes, ..Content::default() }));
        self.change(Change::Link(path.to_path_buf(), Arc::clone(&node)));
        Ok(node)
    }

    fn change(&mut self, change: Change) {
        apply(&mut self.names, &change);
        self.changes.push(change);
    }

    fn look(&mut self, path: &Path) -> io::Result<FileMetadata> {
        if self.dirs.contains(&Key::of(path)) {
            return Ok(FileMetadata {
                modified: None,
                bytes: 0,
                is_dir: true,
                device: 0,
                inode: 0,
            });
        }
        Ok(lock(self.node(path)?).look())
    }

    fn names(&mut self, dir: &Path) -> io::Result<Vec<String>> {
        if !self.dirs.contains(&Key::of(dir)) {
            return Err(not_found());
        }
        let key = Key::of(dir);
        let from = (Bound::Excluded(&key), Bound::Unbounded);
        let is_below = |path: &&Key| path.starts_with(dir);
        let dirs = self.dirs.range::<Key, _>(from).take_while(is_below);
        let files = self.names.range::<Key, _>(from).map(|(path, _)| path).take_while(is_below);
        let within = dirs.chain(files).filter(|path| path.parent() == Some(dir));
        let name = |path: &Key| Some(path.file_name()?.to_str()?.to_string());
        Ok(within.filter_map(name).collect())
    }

    fn overwrite(&mut self, path: &Path, bytes: &[u8]) -> io::Result<Opened> {
        spend_in_place(&self.faults, path)?;
        let file = self.open(path)?;
        let mut there = lock(&file.node);
        let old = there.bytes.get_mut(..bytes.len()).ok_or(io::ErrorKind::StorageFull)?;
        old.copy_from_slice(bytes);
        drop(there);
        file.touch();
        Ok(file)
    }

    fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        spend_in_place(&self.faults, to)?;
        self.node(from)?;
        let replaced = self.names.get(&Key::of(to)).map_or(0, |node| lock(node).bytes.len());
        resize(&self.faults, to, replaced, 0);
        self.change(Change::Rename(from.to_path_buf(), to.to_path_buf()));
        Ok(())
    }

    fn remove(&mut self, path: &Path) -> io::Result<()> {
        check(&self.faults, path, Failing::ReadOnly, io::ErrorKind::ReadOnlyFilesystem)?;
        let bytes = lock(self.node(path)?).bytes.len();
        resize(&self.faults, path, bytes, 0);
        if self.durable.contains_key(&Key::of(path)) {
            make_room(&self.faults, path);
        }
        self.change(Change::Unlink(path.to_path_buf()));
        Ok(())
    }

    fn make_dirs(&mut self, path: &Path) -> io::Result<()> {
        self.dirs.extend(path.ancestors().map(Key::of));
        Ok(())
    }

    fn sync_dir(&mut self, dir: &Path) -> io::Result<()> {
        spend_on_sync(&self.faults, dir)?;
        self.commit(dir);
        Ok(())
    }

    /// Makes the changes to `dir` durable. A rename is atomic, so one that moves a file out of `dir`
    /// commits its destination too.
    fn commit(&mut self, dir: &Path) {
        let mut dirs = vec![dir.to_path_buf()];
        for change in &self.changes {
            if matches!(change, Change::Rename(from, _) if from.parent() == Some(dir)) {
                dirs.extend(change.dir().map(Path::to_path_buf));
            }
        }
        let (here, elsewhere) = std::mem::take(&mut self.changes)
            .into_iter()
            .partition(|change| dirs.iter().any(|dir| change.dir() == Some(dir)));
        self.changes = elsewhere;
        here.iter().for_each(|c| apply(&mut self.durable, c));
    }

    /// Makes the disk at `root` fail after the given number of operations. `None` repairs it.
    pub fn fail(&mut self, root: &Path, after: Option<(u64, Failing)>) {
        let mut faults = self.faults.lock().expect("faults");
        match after {
            Some(after) => faults.failing.insert(root.to_path_buf(), after),
            None => faults.failing.remove(root),
        };
    }

    /// Sets the free space of the disk at `root`, and whether the disk reports it.
    pub fn leave(&mut self, root: &Path, free: u64, is_reported: bool) {
        let mut faults = self.faults.lock().expect("faults");
        faults.free.insert(root.to_path_buf(), (free, is_reported));
    }

    /// Sets the fsync latency of the disk at `root`. The clock does not advance during an fsync;
    /// see [`took`].
    pub fn slow_down(&mut self, root: &Path, takes: Duration) {
        self.faults.lock().expect("faults").slow.insert(root.to_path_buf(), takes);
    }

    /// Returns the fsync latency of the disk at `root`.
    pub fn sync_takes(&self, root: &Path) -> Duration {
        let faults = self.faults.lock().expect("faults");
        faults.slow.get(root).copied().unwrap_or_default()
    }

    /// Whether a file below `root` has bytes that can be read but will never be durable.
    pub fn has_lost(&self, root: &Path) -> bool {
        self.names
            .iter()
            .any(|(path, node)| lock(node).lost_from.is_some() && path.starts_with(root))
    }

    /// Simulates a power cut on the host at `root`. A random prefix of each directory's unsynced
    /// changes and of each file's unsynced bytes survives. The last surviving bytes may be zeros.
    pub fn cut_power(&mut self, root: &Path, dice: &mut SeededRng) {
        let (here, elsewhere) = std::mem::take(&mut self.changes)
            .into_iter()
            .partition::<Vec<_>, _>(|change| change.dir().is_some_and(|d| d.starts_with(root)));
        self.changes = elsewhere;
        let mut stopped = BTreeSet::new();
        for change in here {
            let dir = change.dir().map(Path::to_path_buf);
            if !stopped.contains(&dir) && dice.once_in(2) {
                apply(&mut self.durable, &change);
            } else {
                stopped.insert(dir);
            }
        }
        self.names.retain(|path, _| !path.starts_with(root));
        let survivors = self.durable.iter().filter(|(p, _)| p.starts_with(root));
        for (path, node) in survivors {
            lock(node).cut_power(dice);
            self.names.insert(path.clone(), Arc::clone(node));
        }
    }

    /// Copies everything below `from` to `to`, to make or restore a backup.
    pub fn copy(&mut self, from: &Path, to: &Path) {
        self.wipe(to);
        let moved = |path: &Path| {
            Key(to.iter().chain(path.strip_prefix(from).expect("below it")).collect())
        };
        let dirs = self.dirs.iter().filter(|path| path.starts_with(from));
        let dirs: Vec<Key> = dirs.map(|path| moved(path)).collect();
        self.dirs.extend(dirs);
        let below = self.names.iter().filter(|(path, _)| path.starts_with(from));
        let copies: Vec<(Key, Node)> = below
            .map(|(path, node)| {
                let old = lock(node);
                let copy = Content {
                    bytes: old.bytes.clone(),
                    synced: old.bytes.len(),
                    ..Content::default()
                };
                (moved(path), Arc::new(Mutex::new(copy)))
            })
            .collect();
        self.durable.extend(copies.iter().cloned());
        self.names.extend(copies);
    }

    /// Removes everything below `root`, durably.
    pub fn wipe(&mut self, root: &Path) {
        self.names.retain(|path, _| !path.starts_with(root));
        self.durable.retain(|path, _| !path.starts_with(root));
        self.dirs.retain(|path| !path.starts_with(root));
        let elsewhere = |change: &Change| !change.dir().is_some_and(|d| d.starts_with(root));
        self.changes.retain(elsewhere);
    }

    /// Removes a file, durably. Programs that have it open can still use it.
    pub fn lose(&mut self, path: &Path) {
        self.change(Change::Unlink(path.to_path_buf()));
        self.durable.remove(&Key::of(path));
    }

    /// Damages a file: removes its second half, or fills it with zeros.
    pub fn damage(&mut self, path: &Path, is_cut: bool) {
        let Some(node) = self.names.get(&Key::of(path)) else {
            return;
        };
        let mut there = lock(node);
        if is_cut {
            let left = there.bytes.len() / 2;
            there.bytes.truncate(left);
        } else {
            there.bytes.fill(0)
        }
        there.synced = there.bytes.len();
        there.lost_from = there.lost_from.map(|from| from.min(there.synced));
    }

    /// The files below `root`, with their contents.
    pub fn files(&self, root: &Path) -> Vec<(PathBuf, Vec<u8>)> {
        let below = self.names.iter().filter(|(path, _)| path.starts_with(root));
        below.map(|(path, node)| (path.to_path_buf(), lock(node).bytes.clone())).collect()
    }
}

impl Change {
    /// Returns the directory that this change affects. For a rename, that is the destination's.
    fn dir(&self) -> Option<&Path> {
        match self {
            Change::Link(path, _) | Change::Unlink(path) | Change::Rename(_, path) => path.parent(),
        }
    }
}

fn apply(names: &mut BTreeMap<Key, Node>, change: &Change) {
    match change {
        Change::Link(path, node) => {
            names.insert(Key::of(path), Arc::clone(node));
        }
        Change::Unlink(path) => {
            names.remove(&Key::of(path));
        }
        Change::Rename(from, to) => {
            if let Some(node) = names.remove(&Key::of(from)) {
                names.insert(Key::of(to), node);
            }
        }
    }
}

impl Content {
    fn look(&self) -> FileMetadata {
        FileMetadata {
            modified: Some(SystemTime::UNIX_EPOCH + self.modified),
            bytes: self.bytes.len() as u64,
            is_dir: false,
            device: 0,
            inode: self.inode,
        }
    }

    fn cut_power(&mut self, dice: &mut SeededRng) {
        let end = self.lost_from.unwrap_or(self.bytes.len());
        let unsynced = end.saturating_sub(self.synced) as u64;
        let kept = self.synced + dice.below(unsynced + 1) as usize;
        self.bytes.truncate(kept);
        if kept > self.synced && dice.once_in(4) {
            let zeros = self.synced + dice.below((kept - self.synced) as u64) as usize;
            self.bytes[zeros..].fill(0);
        }
        self.synced = kept;
        self.lost_from = None;
    }
}

/// An open simulated file.
#[derive(Debug)]
pub struct Opened {
    path: PathBuf,
    node: Node,
    /// The read position.
    at: usize,
    faults: SharedFaults,
}

impl Opened {
    fn touch(&self) {
        lock(&self.node).modified = Duration::from_millis(clock::wall().0);
    }

    fn cut_off(&self, bytes: u64) {
        let mut node = lock(&self.node);
        let cut = node.bytes.len().saturating_sub(bytes as usize);
        resize(&self.faults, &self.path, cut, 0);
        node.bytes.truncate(bytes as usize);
        // On a real disk, a power cut might bring the removed bytes back. Here it never does.
        node.synced = node.synced.min(bytes as usize);
        node.lost_from = None;
    }

    fn sync(&self) -> io::Result<()> {
        let done = spend_on_sync(&self.faults, &self.path);
        let mut node = lock(&self.node);
        match done {
            Ok(()) => node.synced = node.lost_from.unwrap_or(node.bytes.len()),
            Err(_) => node.lost_from = Some(node.synced),
        }
        done
    }

    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let node = lock(&self.node);
        let mut rest = node.bytes.get(self.at..).unwrap_or_default();
        let count = rest.read(buffer)?;
        self.at += count;
        Ok(count)
    }

    fn write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.touch();
        let done = spend(&self.faults, &self.path);
        // A full disk still writes some of the bytes.
        let part = if done.is_ok() { bytes.len() } else { bytes.len() / 2 };
        let part = resize(&self.faults, &self.path, 0, part);
        lock(&self.node).bytes.extend_from_slice(&bytes[..part]);
        done?;
        if part == 0 && !bytes.is_empty() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(part)
    }
}

/// A replacement for `std::fs::File`.
#[derive(Debug)]
pub enum File {
    Real(real::File),
    Simulated(Opened),
}

impl File {
    pub fn sync_data(&self) -> io::Result<()> {
        match self {
            File::Real(file) => file.sync_data(),
            File::Simulated(file) => file.sync(),
        }
    }

    pub fn sync_all(&self) -> io::Result<()> {
        match self {
            File::Real(file) => file.sync_all(),
            File::Simulated(file) => file.sync(),
        }
    }

    pub fn set_len(&self, bytes: u64) -> io::Result<()> {
        match self {
            File::Real(file) => file.set_len(bytes),
            File::Simulated(file) => {
                file.cut_off(bytes);
                Ok(())
            }
        }
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            File::Real(file) => file.read(buffer),
            File::Simulated(file) => file.read(buffer),
        }
    }
}

impl Seek for File {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let file = match self {
            File::Real(file) => return file.seek(to),
            File::Simulated(file) => file,
        };
        file.at = match to {
            SeekFrom::Start(at) => at as usize,
            SeekFrom::End(by) => lock(&file.node).bytes.len().saturating_add_signed(by as isize),
            SeekFrom::Current(by) => file.at.saturating_add_signed(by as isize),
        };
        Ok(file.at as u64)
    }
}

impl Write for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (&*self).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Write for &File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            File::Real(file) => (&*file).write(bytes),
            File::Simulated(file) => file.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Uses the simulated disk, or the real one if this thread has no simulated one.
fn on<T>(
    simulated: impl FnOnce(&mut Disk) -> io::Result<T>,
    real: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    with(simulated).unwrap_or_else(real)
}

pub fn open(path: &Path) -> io::Result<File> {
    on(|disk| disk.open(path).map(File::Simulated), || real::open(path).map(File::Real))
}

pub fn create(path: &Path) -> io::Result<File> {
    on(|disk| disk.create(path).map(File::Simulated), || real::create(path).map(File::Real))
}

pub fn create_new(path: &Path, old: &Path, mode: FileMode) -> io::Result<File> {
    let real = || real::create_new(path, old, mode).map(File::Real);
    on(|disk| disk.create(path).map(File::Simulated), real)
}

pub fn sync_file(path: &Path) -> io::Result<()> {
    on(|disk| disk.open(path)?.sync(), || real::sync_file(path))
}

pub fn metadata(path: &Path) -> io::Result<FileMetadata> {
    on(|disk| disk.look(path), || real::metadata(path))
}

pub fn file_metadata(file: &File) -> io::Result<FileMetadata> {
    match file {
        File::Real(file) => real::file_metadata(file),
        File::Simulated(file) => Ok(lock(&file.node).look()),
    }
}

pub fn names(dir: &Path) -> io::Result<Vec<String>> {
    on(|disk| disk.names(dir), || real::names(dir))
}

pub fn overwrite(path: &Path, bytes: &[u8]) -> io::Result<File> {
    let real = || real::overwrite(path, bytes).map(File::Real);
    on(|disk| disk.overwrite(path, bytes).map(File::Simulated), real)
}

pub fn size(dir: &Path) -> Option<u64> {
    let simulated = |disk: &mut Disk| {
        let faults = disk.faults.lock().expect("faults");
        let host = faults.free.iter().find(|(host, _)| dir.starts_with(host));
        let (host, (free, _)) = host.filter(|(_, (_, is_reported))| *is_reported)?;
        let taken = disk.names.iter().filter(|(path, _)| path.starts_with(host));
        Some(free + taken.map(|(_, node)| lock(node).bytes.len() as u64).sum::<u64>())
    };
    with(simulated).unwrap_or_else(|| real::size(dir))
}

pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    on(|disk| disk.rename(from, to), || real::rename(from, to))
}

pub fn remove(path: &Path) -> io::Result<()> {
    on(|disk| disk.remove(path), || real::remove(path))
}

pub fn make_dirs(path: &Path) -> io::Result<()> {
    on(|disk| disk.make_dirs(path), || real::make_dirs(path))
}

pub fn sync_dir(path: &Path) -> io::Result<()> {
    on(|disk| disk.sync_dir(path), || real::sync_dir(path))
}
