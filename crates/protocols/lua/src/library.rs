//! Shared code of the libraries in Rust: [`CallError`], the reason why a call failed, and [`Budget`], which
//! applies the limits of the run to loops in Rust. Luau counts neither their time nor their memory.

use std::sync::Arc;

use mlua::{Lua, MultiValue, Table, Value as LuaValue};

use crate::arguments::ScriptError;
use crate::error::Limit;
use crate::limits::{MEMORY_BYTES_MAX, VALUES_PER_LOOK};
use crate::machine::ok_or_message;
use crate::watch::LimitGuard;

/// The reason why a call failed.
pub(crate) enum CallError {
    /// Error of the library, such as a wrong argument. `prelude.lua` raises it with the line of the script.
    Refused(ScriptError),
    /// Error of Lua itself, mostly out of memory.
    Lua(mlua::Error),
}

impl From<ScriptError> for CallError {
    fn from(refused: ScriptError) -> Self {
        Self::Refused(refused)
    }
}

impl From<mlua::Error> for CallError {
    fn from(error: mlua::Error) -> Self {
        Self::Lua(error)
    }
}

/// Function of a library.
pub(crate) type Function = fn(&Lua, MultiValue, Budget<'_>) -> Result<Vec<LuaValue>, CallError>;

/// Creates a table with the functions of a library by name. Each returns its results as [`reply`] describes.
pub(crate) fn library(
    lua: &Lua,
    watch: &Arc<LimitGuard>,
    functions: &[(&str, Function)],
) -> mlua::Result<Table> {
    let library = lua.create_table()?;
    for (name, function) in functions {
        let (watch, function) = (watch.clone(), *function);
        let function = move |lua: &Lua, values| reply(lua, function(lua, values, Budget::new(&watch)));
        library.raw_set(*name, lua.create_function(function)?)?;
    }
    Ok(library)
}

/// Returns to the prelude `true` and the results, or `false` and the error.
pub(crate) fn reply(lua: &Lua, result: Result<Vec<LuaValue>, CallError>) -> mlua::Result<MultiValue> {
    match result {
        Ok(values) => Ok(std::iter::once(LuaValue::Boolean(true)).chain(values).collect()),
        Err(CallError::Refused(refused)) => ok_or_message(lua, Err(refused)),
        Err(CallError::Lua(error)) => Err(error),
    }
}

/// Checks time and memory of one call against the limits of the run.
pub(crate) struct Budget<'a> {
    watch: &'a LimitGuard,
    /// Number of values that the call has processed.
    values: usize,
}

impl<'a> Budget<'a> {
    pub(crate) fn new(watch: &'a LimitGuard) -> Self {
        Self { watch, values: 0 }
    }

    /// Counts one value of a call whose output has `bytes`. Fails if a limit has stopped the run.
    ///
    /// A table can be in another table many times, so that its size limits neither the time nor the output.
    pub(crate) fn spend(&mut self, bytes: usize) -> Result<(), CallError> {
        self.values += 1;
        if bytes > MEMORY_BYTES_MAX {
            self.watch.end(Limit::Memory);
        }

        // Time and steps are checked only once in `VALUES_PER_LOOK` values.
        let is_stopped_now = self.values.is_multiple_of(VALUES_PER_LOOK) && self.watch.check().is_some();
        if is_stopped_now || self.watch.exceeded().is_some() {
            return Err(ScriptError::new("a limit has stopped the run").into());
        }
        Ok(())
    }
}
