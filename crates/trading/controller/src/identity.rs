//! Decides whether an API key belongs to the account that the log knows under a name.
//!
//! The log binds each name to the account's *number* at its exchange. For futures, an old log can have a
//! *former number*, which independent accounts can share. It stays valid until the leader replaces it.
//!
//! Two names must never trade one account, whichever of its numbers the log has.

use domain::{AccountId, AccountNumber};
use venue::{Exchange, ReadError, Signal};

use crate::account::AccountHandle;
use crate::controller::Controller;

const HAS_OTHER_NAME: &str = "which the desk has under another name";

/// The relation of a key's account to the log.
pub(crate) enum Identity {
    /// The log has the account's number under this name.
    Logged,
    /// The log has this former number of the account under this name.
    Former(AccountNumber),
    /// The log has no number under this name, and should get this one.
    New(AccountNumber),
    /// The key belongs to another account. The text is the fault, for people.
    Foreign(String),
}

impl Controller {
    /// Compares the account of a key with the log. `adapter` has the key, and the exchange has named `number`
    /// for it.
    pub(crate) async fn identify(
        &self,
        handle: &AccountHandle,
        adapter: &dyn Exchange,
        number: &AccountNumber,
    ) -> Result<Identity, ReadError> {
        let logged = self.logged_number(handle);
        if logged.as_ref() == Some(number) {
            return Ok(Identity::Logged);
        }

        // A number that the log has under another name outweighs a former number that fits.
        let is_taken = self.name_with(handle, number).is_some();
        let former = if is_taken { None } else { adapter.former_number(number).await? };

        match (logged, former) {
            (Some(logged), Some(former)) if logged == former => Ok(Identity::Former(former)),
            (Some(logged), _) => Ok(foreign(number, &format!("and not to {logged}"))),
            (None, _) if is_taken => Ok(foreign(number, HAS_OTHER_NAME)),
            (None, Some(former)) => self.identify_new(handle, number, former).await,
            (None, None) => Ok(Identity::New(number.clone())),
        }
    }

    /// Decides about the first key of a name, whose account has a former number.
    async fn identify_new(
        &self,
        handle: &AccountHandle,
        number: &AccountNumber,
        former: AccountNumber,
    ) -> Result<Identity, ReadError> {
        let Some(other) = self.name_with(handle, &former) else { return Ok(Identity::New(number.clone())) };

        // Another name has this former number. Only its key shows whether it is the same account. The error
        // of that key says nothing about this one, and so has no signal.
        let undecided = |cause: &str| ReadError {
            message: format!(
                "cannot tell this account from account {other}, whose key does not work: {cause}"
            ),
            signal: Signal::None,
        };
        let other_handle = self.account(&other).ok_or_else(|| undecided("this node has none"))?;
        let holdings = other_handle.adapter.holdings().await.map_err(|error| undecided(&error.message))?;
        if holdings.number == *number {
            return Ok(foreign(number, HAS_OTHER_NAME));
        }
        Ok(Identity::New(number.clone()))
    }

    fn logged_number(&self, handle: &AccountHandle) -> Option<AccountNumber> {
        self.0.replica.local().trading().books().ledgers().number(&handle.account).cloned()
    }

    /// Returns the account of the desk for which the log has this number, at the venue of `handle`.
    fn name_with(&self, handle: &AccountHandle, number: &AccountNumber) -> Option<AccountId> {
        let state = self.0.replica.local();
        let trading = state.trading();
        trading.books().ledgers().account_with(&trading.configuration, handle.venue(), number).cloned()
    }
}

impl Identity {
    /// Returns the fault of a key that belongs to another account.
    pub(crate) fn fault(self) -> Option<String> {
        if let Self::Foreign(fault) = self { Some(fault) } else { None }
    }
}

fn foreign(number: &AccountNumber, contradiction: &str) -> Identity {
    Identity::Foreign(format!("the key belongs to account {number} of the exchange, {contradiction}"))
}
