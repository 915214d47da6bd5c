//! A copy-on-write view whose changes outgrow its memory.

use std::io;
use std::sync::Arc;

use gatewayd_store::shadow::spilling;
use gatewayd_store::{Disk, StoreError};
use gatewayd_test_support::disk::SimDisk;

#[test]
fn changes_beyond_the_memory_go_to_the_temporary_file_and_never_to_the_folder() {
    let (folder, temporary) = (SimDisk::new(1), SimDisk::new(2));
    let original = folder.open("file", true).unwrap().unwrap();
    let mut expected = vec![9; 30_000];
    original.write(0, &expected).unwrap();
    let create = move || temporary.open("spill", true).map(Option::unwrap);
    let file =
        spilling(Arc::new(folder), 8192, Box::new(create)).unwrap().open("file", false).unwrap().unwrap();

    for round in 0..60u8 {
        let at = usize::from(round) * 7919 % 50_000;
        if round % 5 == 4 {
            file.set_len(at as u64).unwrap();
            expected.resize(at, 0);
        } else {
            file.write(at as u64, &[round; 9000]).unwrap();
            expected.resize(expected.len().max(at + 9000), 0);
            expected[at..at + 9000].fill(round);
        }
        let mut found = vec![0; expected.len()];
        file.read(0, &mut found).unwrap();
        assert!(found == expected, "round {round}");
    }

    let mut found = vec![0; 30_000];
    original.read(0, &mut found).unwrap();
    assert!(found == [9; 30_000]);
}

/// A salvage gives data up on a full disk.
#[test]
fn a_full_temporary_folder_is_no_full_disk() {
    let view =
        spilling(Arc::new(SimDisk::new(1)), 0, Box::new(|| Err(io::ErrorKind::StorageFull.into()))).unwrap();
    let error = view.open("file", true).unwrap().unwrap().write(0, b"x").unwrap_err();
    assert!(matches!(error.into(), StoreError::Io(what) if what.contains("TMPDIR")));
}
