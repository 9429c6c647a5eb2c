//! A restore to an earlier state keeps out the logins that were revoked later.

use backup::Target;
use domain::{AccessAction, Action, Credential, PasswordHash, Rights, Role, Serial, TokenHash};
use store::FaultyDisk;

use crate::node::{Node, audit};

fn change(node: &mut Node, action: AccessAction) -> Serial {
    node.commit([Action::Access(Box::new(action))]);
    node.state.serial()
}

fn add(node: &mut Node, user: &str, role: Role) {
    let rights = Rights { role, leases: Default::default(), accounts: Default::default() };
    change(node, AccessAction::AddUser { user: user.parse().unwrap(), rights, audit: audit().into() });
}

fn set(node: &mut Node, user: &str, credential: Credential) -> Serial {
    change(
        node,
        AccessAction::SetCredential { user: user.parse().unwrap(), credential, audit: audit().into() },
    )
}

fn token(number: u8) -> Credential {
    Credential::Token { hash: TokenHash([number; 32]), expires_ms: None, issuer: None }
}

#[test]
fn later_revocations_survive_the_restore() {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.commit([Action::RaiseLevel { level: domain::FeatureLevel::NEWEST, audit: audit().into() }]);
    add(&mut node, "left", Role::Admin);
    add(&mut node, "bot", Role::Trader);
    set(&mut node, "left", token(1));
    let [kept, lost] = [2, 3].map(|number| set(&mut node, "bot", token(number)));
    set(&mut node, "bot", Credential::Password(PasswordHash::new("leaked")));
    let earlier = node.back_up(&disk).unwrap();

    change(&mut node, AccessAction::RevokeToken { id: lost, audit: audit().into() });
    set(&mut node, "bot", Credential::Password(PasswordHash::new("new")));
    add(&mut node, "successor", Role::Admin);
    let successor = set(&mut node, "successor", token(4));
    change(&mut node, AccessAction::RemoveUser { user: "left".parse().unwrap(), audit: audit().into() });
    let last = node.back_up(&disk).unwrap();

    let restore = || {
        let repository = node.repository(&disk);
        let mut restored = repository.replay(Target::Serial(earlier.serial)).unwrap();
        (repository.keep_out_revoked(&mut restored, |_| false).unwrap(), restored.state.access().clone())
    };
    let (kept_out, access) = restore();
    assert_eq!(Vec::from_iter(access.tokens.values().map(|token| token.id)), [kept, successor]);

    // The five changes: the password, the revoked token, the removed admin, its token, and the later admin.
    assert_eq!((&access, kept_out.changes.len()), (node.state.access(), 5), "{kept_out:?}");

    // Without the last restore point, the revocations cannot be known.
    disk.flip_bit(&format!("{}/{}", node.id, last.name()), 100);
    assert_eq!(restore().0.unknown.len(), 1, "the operator learns that revocations are unknown");
}
