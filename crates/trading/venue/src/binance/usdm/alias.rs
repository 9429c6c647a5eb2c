//! The alias of a futures account, which takes the place of its number: it has no `uid`.
//!
//! Each row of its balances has the alias. That of `/fapi/v3/balance` is reported to be the same for
//! independent accounts, so it must never identify one where that of `/fapi/v2/balance` can. Logs of version
//! 0.4.0 still have it.

use domain::AccountNumber;
use parking_lot::Mutex;

use super::account::Account;
use crate::binance::row::Row;
use crate::binance::transport::invalid_answer;
use crate::exchange::ReadError;

const FORMER_BALANCES: &str = "/fapi/v3/balance";

/// The number of the account whose former alias was read last, and that alias. It never changes.
#[derive(Default)]
pub(super) struct FormerAlias(Mutex<Option<(AccountNumber, AccountNumber)>>);

impl Account {
    /// See [`Queries::former_number`](crate::Queries::former_number).
    pub(super) async fn read_former_alias(&self, number: &AccountNumber) -> Result<AccountNumber, ReadError> {
        // A new key can belong to another account, so the alias counts only for its number.
        let kept = self.former_alias.0.lock().clone();
        if let Some((_, former)) = kept.filter(|(of_number, _)| of_number == number) {
            return Ok(former);
        }

        let balances: Vec<Row> = self.session.read(FORMER_BALANCES, Vec::new()).await?;
        let former = alias_in(&balances)?;
        *self.former_alias.0.lock() = Some((number.clone(), former.clone()));
        Ok(former)
    }
}

/// Returns the alias in a list of balances.
pub(super) fn alias_in(balances: &[Row]) -> Result<AccountNumber, ReadError> {
    let alias = balances.iter().find_map(|row| row.field::<String>("accountAlias")?.parse().ok());
    alias.ok_or_else(|| invalid_answer("no balance names the account; transfer funds to its futures wallet"))
}
