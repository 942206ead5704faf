//! Carries the errors of scripts through mlua.

use mlua::{Lua, Value};

use crate::run::{Run, Thrown, without_prelude};

/// What raising an error from a library function costs: mlua makes a traceback.
const RAISE: u64 = 4000;

impl Run {
    /// An error with this Lua value.
    pub(crate) fn raise(&self, value: Value) -> mlua::Error {
        if let Err(dead) = self.charge(RAISE) {
            return dead;
        }
        *self.thrown.borrow_mut() = Some(value);
        mlua::Error::external(Thrown)
    }

    /// An error with this text as it is.
    pub(crate) fn raise_text(&self, lua: &Lua, text: impl AsRef<[u8]>) -> mlua::Error {
        match lua.create_string(text) {
            Ok(text) => self.raise(Value::String(text)),
            Err(error) => error,
        }
    }

    /// Converts a caught error into the value that the script sees. Raises it again if the run was terminated.
    pub(crate) fn caught(&self, lua: &Lua, value: Value) -> mlua::Result<Value> {
        self.charge_vm()?;
        if self.dead().is_some() {
            return Err(mlua::Error::external(Thrown));
        }
        if let Value::String(text) = &value {
            // `error` and `assert` have copied it.
            let bytes = text.as_bytes().len();
            self.charge_scan(bytes).and_then(|()| self.note_string(bytes))?;
        }
        match value {
            Value::Error(error) => self.caught_error(lua, &error),
            Value::String(text) if text.as_bytes() == b"not enough memory" => Err(self.out_of_memory()),
            Value::String(text) => match without_prelude(&text.as_bytes()) {
                Some(rest) => Ok(Value::String(lua.create_string(rest)?)),
                None => Ok(Value::String(text)),
            },
            value => Ok(value),
        }
    }

    fn caught_error(&self, lua: &Lua, error: &mlua::Error) -> mlua::Result<Value> {
        if error.downcast_ref::<Thrown>().is_some() {
            return Ok(self.thrown.borrow_mut().take().unwrap_or(Value::Nil));
        }
        let mut error = error;
        while let mlua::Error::CallbackError { cause, .. } = error {
            error = cause;
        }
        // The number of free value handles depends on the script cache, so running out is treated as lack of memory.
        if let mlua::Error::MemoryError(_) | mlua::Error::StackError = error {
            return Err(self.out_of_memory());
        }
        let text = match error {
            mlua::Error::RuntimeError(text) => text.clone(),
            other => other.to_string(),
        };
        Ok(Value::String(lua.create_string(text)?))
    }
}
