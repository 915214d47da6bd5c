//! The ways in which flash goes bad, and the looks at a file that a test needs to aim them.

use super::{Node, PAGE, SimDisk};

/// What a card erases at once, bytes.
pub const ERASE_BLOCK: u64 = 128 << 10;

/// Damage to the medium. It shows at once, also in an open file, and outlasts a power cut.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Damage {
    /// One random bit of the byte flips.
    Bit,
    /// The page reads as zeros.
    Zeros,
    /// The page reads as 0xFF.
    Ones,
    /// The aligned [`ERASE_BLOCK`] reads as 0xFF.
    EraseBlock,
    /// The page has lost its last synced change. Needs [`SimDisk::keep_stale_pages`].
    Stale,
    /// Reading the page fails until it is written, as on a card that remaps it then.
    Unreadable,
    /// Reading the page fails for as long as the file has it.
    Dead,
    /// The file ends before the byte.
    Truncation,
}

impl Damage {
    pub const ALL: [Self; 8] = [
        Self::Bit,
        Self::Zeros,
        Self::Ones,
        Self::EraseBlock,
        Self::Stale,
        Self::Unreadable,
        Self::Dead,
        Self::Truncation,
    ];
}

impl SimDisk {
    /// From now on the disk remembers what each page held before, which may double its memory.
    pub fn keep_stale_pages(&self) {
        self.state().keeps_stale_pages = true;
    }

    /// Damages a file at the byte `offset`. Returns the numbers of the pages that were hit, without holes.
    pub fn damage(&self, name: &str, offset: u64, damage: Damage) -> Vec<u64> {
        assert!(damage != Damage::Stale || self.state().keeps_stale_pages, "call keep_stale_pages first");
        assert!(offset < self.len(name), "{name} ends before byte {offset}");
        let mask = 1 << self.state().random.below(8);

        self.with_node(name, |node| {
            let (page, end) = (offset / PAGE, node.len.div_ceil(PAGE));
            let block = offset - offset % ERASE_BLOCK;
            let span = match damage {
                Damage::EraseBlock => block / PAGE..end.min((block + ERASE_BLOCK) / PAGE),
                Damage::Truncation => page..end,
                _ => page..page + 1,
            };
            let hit = node.pages.range(span.clone()).map(|(page, _)| *page).collect();

            let filled = |byte| vec![byte; PAGE as usize];
            match damage {
                Damage::Bit => {
                    node.pages.entry(page).or_insert_with(|| filled(0))[(offset % PAGE) as usize] ^= mask;
                }
                Damage::Zeros => node.pages.extend([(page, filled(0))]),
                Damage::Ones | Damage::EraseBlock => {
                    node.pages.extend(span.clone().map(|page| (page, filled(0xff))));
                }
                Damage::Stale => node.pages.extend(node.stale.get(&page).map(|old| (page, old.to_vec()))),
                Damage::Unreadable => _ = node.bad.insert(page),
                Damage::Dead => _ = node.dead.insert(page),
                Damage::Truncation => {
                    node.set_len(offset);
                    node.durable_len = offset;
                }
            }

            // No power cut brings back an earlier version.
            node.dirty.retain(|page, _| !span.contains(page));
            node.doubtful.retain(|page, _| !span.contains(page));
            hit
        })
    }

    /// The numbers of a file's pages that are no holes.
    pub fn written_pages(&self, name: &str) -> Vec<u64> {
        self.with_node(name, |node| node.pages.keys().copied().collect())
    }

    /// The visible content of a page, even of an unreadable one.
    pub fn page(&self, name: &str, page: u64) -> Vec<u8> {
        let mut bytes = vec![0; PAGE as usize];
        self.with_node(name, |node| node.read(page * PAGE, &mut bytes));
        bytes
    }

    /// The offsets at which a file has these bytes within one page.
    pub fn find(&self, name: &str, wanted: &[u8]) -> Vec<u64> {
        self.with_node(name, |node| {
            let windows =
                node.pages.iter().flat_map(|(page, bytes)| (page * PAGE..).zip(bytes.windows(wanted.len())));
            windows.filter(|(_, window)| *window == wanted).map(|(offset, _)| offset).collect()
        })
    }

    fn with_node<T>(&self, name: &str, call: impl FnOnce(&mut Node) -> T) -> T {
        let mut state = self.state();
        let id = state.names[name];
        call(state.nodes.get_mut(&id).expect("a name has a file"))
    }
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use gatewayd_store::Disk;

    use super::*;

    /// A file of 80 pages that held ones and now holds twos.
    fn written_twice() -> SimDisk {
        let disk = SimDisk::new(1);
        disk.keep_stale_pages();
        let file = disk.open("f", true).unwrap().unwrap();
        for byte in [1, 2] {
            file.write(0, &vec![byte; 80 * PAGE as usize]).unwrap();
            file.sync_data().unwrap();
        }
        disk.sync_folder().unwrap();
        disk
    }

    #[test]
    fn each_damage_hits_its_pages_and_outlasts_a_power_cut() {
        for damage in Damage::ALL {
            let disk = written_twice();
            let hit = disk.damage("f", 40 * PAGE + 7, damage);
            let expected = match damage {
                Damage::EraseBlock => 32..64,
                Damage::Truncation => 40..80,
                _ => 40..41,
            };
            assert_eq!(hit, Vec::from_iter(expected), "{damage:?}");

            let disk = disk.reboot();
            let file = disk.open("f", false).unwrap().unwrap();
            let whole = [2; PAGE as usize];
            let is_bad = |page: &u64| {
                let mut bytes = [0; PAGE as usize];
                file.read(page * PAGE, &mut bytes).is_err() || bytes != whole
            };
            assert_eq!(Vec::from_iter((0..80).filter(is_bad)), hit, "{damage:?}");
            assert_eq!(disk.page("f", 40)[0] == 1, damage == Damage::Stale);

            file.write(40 * PAGE, &whole).unwrap();
            assert_eq!(is_bad(&40), damage == Damage::Dead);
        }
    }

    #[test]
    fn a_read_only_disk_is_read_and_not_changed() {
        let disk = written_twice();
        disk.set_read_only(true);
        let file = disk.open("f", false).unwrap().unwrap();
        let created = disk.open("g", true).map(drop);
        for result in [created, file.write(0, &[3]), file.set_len(0), file.sync_data(), disk.remove("f")] {
            assert_eq!(result.unwrap_err().kind(), ErrorKind::ReadOnlyFilesystem);
        }

        let mut byte = [0];
        file.read(0, &mut byte).unwrap();
        assert_eq!((byte, disk.names()), ([2], vec!["f".to_owned()]));
    }
}
