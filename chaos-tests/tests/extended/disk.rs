//! Tests the disk that loses power through a real mount.

use std::{
    fs::{self, File, OpenOptions},
    io::{ErrorKind, Write},
    os::unix::fs::FileExt,
    path::Path,
};

use tidemark_chaos_tests::disk::{Disk, MountedDisk};

/// Nothing, and a word about it, where disks cannot be mounted.
fn mounted(seed: u64, on: &Path) -> Option<MountedDisk> {
    if MountedDisk::is_possible() {
        return Some(MountedDisk::mount(Disk::new(seed), on).expect("it can be mounted"));
    }
    crate::skip::skip("this user cannot open /dev/fuse");
    None
}

#[test]
fn what_was_synced_is_there_after_a_power_cut_and_other_things_may_not_be() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    let Some(mut disk) = mounted(1, root) else { return };
    let sync_root = || File::open(root).unwrap().sync_all().unwrap();
    let mut lost = 0;
    for round in 0..20 {
        let kept = root.join(format!("kept-{round}"));
        let mut file = File::create(&kept).unwrap();
        file.write_all(b"tide").unwrap();
        file.sync_data().unwrap();
        sync_root();
        drop(file);
        let unsynced = root.join(format!("unsynced-{round}"));
        fs::write(&unsynced, b"ebb").unwrap();
        disk.lose_power().unwrap();
        assert_eq!(fs::read(&kept).unwrap(), b"tide");
        lost += usize::from(fs::read(&unsynced).is_ok_and(|left| left != b"ebb") || !unsynced.exists());
    }
    assert!((1..20).contains(&lost), "{lost} of 20 unsynced files were lost");
}

#[test]
fn files_can_be_used_as_databases_use_them() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    let Some(_disk) = mounted(2, root) else { return };
    fs::create_dir_all(root.join("a/b")).unwrap();
    let path = root.join("a/b/file");
    let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path).unwrap();
    file.try_lock().unwrap();
    assert!(File::open(&path).unwrap().try_lock().is_err(), "locks exclude each other");
    file.set_len(1 << 20).unwrap();
    file.write_all_at(b"tide", 5_000).unwrap();
    fs::hard_link(&path, root.join("link")).unwrap();
    fs::rename(&path, root.join("a/renamed")).unwrap();
    assert_eq!(&fs::read(root.join("link")).unwrap()[5_000..5_004], b"tide");
    fs::remove_file(root.join("link")).unwrap();
    fs::remove_file(root.join("a/renamed")).unwrap();
    let mut left = [0; 4];
    file.read_exact_at(&mut left, 5_000).unwrap();
    assert_eq!(&left, b"tide");
    for number in 0..500 {
        fs::write(root.join(format!("a/{number}")), b"").unwrap();
    }
    fs::remove_dir_all(root.join("a")).unwrap();
    assert_eq!(fs::read_dir(root).unwrap().count(), 0);
}

#[test]
fn a_disk_fails_decays_and_is_full_on_command() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    let Some(disk) = mounted(3, directory.path()) else { return };
    fs::write(&path, b"a").unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"a");
    assert!(disk.flip_bit(Path::new("file"), 0, 1).unwrap());
    assert_eq!(fs::read(&path).unwrap(), b"c");
    disk.disk().fill();
    assert_eq!(fs::write(directory.path().join("more"), b"a").unwrap_err().kind(), ErrorKind::StorageFull);
    disk.disk().make_space();
    fs::write(directory.path().join("more"), b"a").unwrap();
    disk.disk().fail();
    assert!(fs::write(directory.path().join("more"), b"a").is_err());
}

/// SQLite opens its files again for each new reader, while the writer goes on.
#[test]
fn a_write_is_read_back_although_the_file_is_opened_and_read_meanwhile() {
    let directory = tempfile::tempdir().unwrap();
    let Some(_disk) = mounted(4, directory.path()) else { return };
    let path = directory.path().join("pages");
    let file = File::create_new(&path).unwrap();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut read = [0; 4096];
            for version in (0..=u8::MAX).cycle().take(5_000) {
                file.write_all_at(&[version; 4096], 0).unwrap();
                file.read_exact_at(&mut read, 0).unwrap();
                assert_eq!(read[0], version);
            }
        });
        while !writer.is_finished() {
            fs::read(&path).unwrap();
        }
    });
}
