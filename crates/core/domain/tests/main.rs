//! Tests of `domain` through its public interface: golden scripts, the digest of every field, every refusal,
//! random logs, and random reports of an order.

/// Generates one test for each golden script of a folder, and one that checks that the list is complete.
macro_rules! scripts {
    ($runner:ty, $folder:literal, $($name:ident)*) => {
        $(#[test]
        fn $name() {
            goldenscript::run(&mut <$runner>::default(), concat!($folder, "/", stringify!($name))).unwrap();
        })*

        #[test]
        fn every_script_has_a_test() {
            let known = [$(stringify!($name)),*];
            let entries = std::fs::read_dir($folder).unwrap();
            let mut files: Vec<String> =
                entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
            files.sort();
            assert_eq!(files, known);
        }
    };
}

mod access;
mod allowance;
mod archived_external;
mod archived_orders;
mod blocked_keys;
mod bots_digest;
mod decisions;
mod desk;
mod desk_accounting;
mod desk_bots;
mod desk_digest;
mod desk_futures;
mod desk_journal;
mod desk_log;
mod desk_properties;
mod digest;
mod elections;
mod futures_digest;
mod history;
mod journal;
mod key_limit;
mod key_store;
mod late_copies;
mod lease_states;
mod log;
mod many_fills;
mod order_properties;
mod orders;
mod own_coins_properties;
mod properties;
mod protection_properties;
mod reason_digests;
mod reasons;
mod records;
mod refusals;
mod reliability;
mod reliability_digest;
mod scripts;
mod skipped_sums;
mod suspension_properties;
mod trading;
mod words;
