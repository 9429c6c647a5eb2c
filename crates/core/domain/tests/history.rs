//! Limits of the history in the state: the size of a file, the list of files, and the digest of the open
//! file.

use domain::limits::{HISTORY_BYTES_PER_FILE, HISTORY_BYTES_PER_FILE_BEFORE, HISTORY_FILES_LISTED_MAX};
use domain::{Action, Audit, Changes, Command, FeatureLevel, Image, Position, SealedHistory, Serial, State};

use crate::desk_properties::state_of;

/// Size that each record of these tests counts for.
const RECORD_BYTES: usize = 4096;

const BEFORE: FeatureLevel = FeatureLevel(4);
const BOUNDED: FeatureLevel = domain::level::BOUNDED_HISTORY;

/// Returns a state at a feature level that lists the sealed files 1 to `files`.
fn state(level: FeatureLevel, files: u64) -> State {
    let file =
        |number| SealedHistory { number, first: Serial(number), last: Serial(number), records: 1, chain: 7 };
    state_of(Image {
        level,
        serial: Serial(files),
        sealed: (1..=files).map(file).collect(),
        ..Image::default()
    })
}

/// Appends `count` audit records of [`RECORD_BYTES`] each.
fn record(state: &mut State, count: usize) {
    // A record counts for its texts and 32 bytes.
    let [actor, action, subject] = [""; 3].map(str::to_owned);
    let audit = Audit { wall_ms: 0, actor, action, subject, reason: "x".repeat(RECORD_BYTES - 32) };
    let at = Position { index: 1, offset: 0, term: 1, stamp: None };
    for _ in 0..count {
        state.apply(at, Command::harmless(Action::Audit(Box::new(audit.clone()))));
    }
}

#[test]
fn file_is_sealed_at_its_size() {
    for (level, bytes) in [(BEFORE, HISTORY_BYTES_PER_FILE_BEFORE), (BOUNDED, HISTORY_BYTES_PER_FILE)] {
        let mut state = state(level, 0);
        record(&mut state, bytes / RECORD_BYTES - 1);
        assert_eq!(state.history().sealed_count(), 0);
        record(&mut state, 1);
        assert_eq!((state.history().sealed_count(), state.history().tail().len()), (1, 0));
    }
}

/// The next record trims the list. Each case has the level, the number of sealed files, and the first that
/// stays listed. Below the level that bounds the history, all stay.
#[test]
fn state_lists_only_the_latest_files() {
    let listed_max = HISTORY_FILES_LISTED_MAX as u64;
    for (level, files, first) in [
        (BOUNDED, listed_max, 1),
        (BOUNDED, listed_max + 1, 2),
        (BOUNDED, 1000, 1001 - listed_max),
        (BEFORE, 1000, 1),
    ] {
        let mut state = state(level, files);
        state.track_changes(false);
        record(&mut state, 1);
        assert!(state.history().sealed().iter().map(|file| file.number).eq(first..=files));
        assert_eq!(state.history().sealed_file(first).map(|file| file.number), Some(first));
        assert_eq!(state.history().sealed_file(first - 1), None);
        let removed: Vec<_> = (1..first).map(|number| (number, None)).collect();
        assert_eq!(Changes::from(state.take_changes()).sealed, removed);

        // Sealing goes on after the trimming.
        record(&mut state, HISTORY_BYTES_PER_FILE / RECORD_BYTES - 1);
        assert!(state.history().sealed_count() > files);
        State::from_image(state.image(), state.digest()).unwrap();
    }
}

/// A snapshot is refused if two records of the open file are swapped, or one is changed.
#[test]
fn running_digest_covers_the_open_file() {
    let mut state = state(BOUNDED, 0);
    record(&mut state, 3);
    State::from_image(state.image(), state.digest()).unwrap();
    let changes: [fn(&mut Image); 2] = [|image| image.tail.swap(0, 1), |image| image.tail[2].term += 1];
    for change in changes {
        let mut image = state.image();
        change(&mut image);
        assert!(State::from_image(image, state.digest()).is_err());
    }
}
