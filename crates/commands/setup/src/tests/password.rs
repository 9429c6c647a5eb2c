//! `tenure setup password`.

use node::config::Config;

use super::Desk;

/// Returns the passwords that each node would accept. Its Sentinel must have the same.
fn accepted(desk: &Desk) -> [Vec<String>; 3] {
    ["a", "b", "c"].map(|node| {
        let config = Config::load(&desk.path(node).join("node.toml")).unwrap();
        assert_eq!(config.redis_passwords().unwrap(), config.sentinel_passwords().unwrap());
        config.redis_passwords().unwrap()
    })
}

#[test]
fn old_password_is_valid_until_finish() {
    let desk = Desk::created();
    let for_clients = || desk.read("operator/redis.password").trim().to_owned();
    let (old, files) = (for_clients(), desk.files());

    assert!(desk.run("password DIR").unwrap().changed);
    assert!(!desk.run("password DIR").unwrap().changed, "a repetition makes no third password");
    let new = for_clients();
    assert_eq!(accepted(&desk), [(); 3].map(|()| vec![new.clone(), old.clone()]));

    desk.run("password DIR --finish").unwrap();
    assert_eq!(accepted(&desk), [(); 3].map(|()| vec![new.clone()]));
    assert!(desk.files().keys().eq(files.keys()));
    assert!(desk.files().values().all(|text| !text.contains(&old)));
}

#[test]
fn interrupted_first_step_cannot_be_finished() {
    let desk = Desk::created();
    std::fs::copy(desk.path("secrets/redis.password"), desk.path("secrets/old-redis.password")).unwrap();
    assert!(desk.run("password DIR --finish").is_err());

    desk.run("password DIR").unwrap();
    assert!(accepted(&desk).iter().all(|valid| valid.len() == 2 && valid[0] != valid[1]));
}
