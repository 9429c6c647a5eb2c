//! Values of constants: computes the arithmetic of a `limits.rs`, and writes the result in the largest unit
//! that divides it.

use anyhow::{Context, Result, bail};
use syn::{BinOp, Expr, ExprLit, Lit};

use super::source::{Source, path};
use crate::run::{crate_directory, root};

const SIZE_UNITS: [(&str, u64); 4] = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

const TIME_UNITS: [(&str, u64); 5] =
    [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000), ("ms", 1)];

/// Reads the limits of a crate: its `limits.rs`, and the modules of that file if it has any.
pub(super) fn limits_of(crate_name: &str) -> Result<Source> {
    let module = format!("{}/src/limits", crate_directory(crate_name)?);
    let mut limits = Source::read(&format!("{module}.rs"))?;

    if root().join(&module).is_dir() {
        limits.items.extend(Source::read_folder(&module)?.into_iter().flat_map(|part| part.items));
    }
    Ok(limits)
}

/// Computes an expression of `source`. A `Duration` is returned in milliseconds.
pub(super) fn evaluate(source: &Source, expression: &Expr) -> Result<u64> {
    match expression {
        Expr::Lit(ExprLit { lit: Lit::Int(number), .. }) => Ok(number.base10_parse()?),
        Expr::Paren(inner) => evaluate(source, &inner.expr),
        Expr::Binary(binary) => {
            let left = evaluate(source, &binary.left)?;
            let right = evaluate(source, &binary.right)?;
            match binary.op {
                BinOp::Add(_) => Ok(left + right),
                BinOp::Sub(_) => left.checked_sub(right).context("the value is negative"),
                BinOp::Mul(_) => Ok(left * right),
                BinOp::Shl(_) => Ok(left << right),
                _ => bail!("only the operators +, -, * and << are understood"),
            }
        }
        Expr::Call(call) => match (path(&call.func).join("::").as_str(), call.args.first()) {
            ("Duration::from_millis", Some(count)) => evaluate(source, count),
            ("Duration::from_secs", Some(count)) => Ok(1000 * evaluate(source, count)?),
            (function, _) => bail!("the call of {function} is not understood"),
        },
        // A constant of this file, or one such as `domain::limits::KEYS_MAX`.
        _ => match path(expression).as_slice() {
            [name] => value_of(source, name),
            [crate_name, module, name] if module == "limits" => value_of(&limits_of(crate_name)?, name),
            _ => bail!("the expression is not understood"),
        },
    }
}

/// Computes the constant with this name.
pub(super) fn value_of(source: &Source, name: &str) -> Result<u64> {
    let constant = source.constant(name).with_context(|| source.at(format!("{name} is missing")))?;
    evaluate(source, &constant.expr).with_context(|| source.at(name))
}

/// Returns a number of bytes, and its unit.
pub(super) fn size(bytes: u64) -> (u64, &'static str) {
    in_largest_unit(bytes, &SIZE_UNITS)
}

/// Returns a duration, and its unit.
pub(super) fn time(milliseconds: u64) -> (u64, &'static str) {
    in_largest_unit(milliseconds, &TIME_UNITS)
}

/// Returns the value in the first of the `units` that divides it. They are sorted from the largest to the
/// smallest.
fn in_largest_unit(value: u64, units: &[(&'static str, u64)]) -> (u64, &'static str) {
    let (unit, factor) =
        units.iter().find(|(_, factor)| value.is_multiple_of(*factor)).expect("the last factor is 1");
    (value / factor, unit)
}

/// Returns a number with a comma between thousands.
pub(super) fn grouped(number: u64) -> String {
    if number < 1000 {
        number.to_string()
    } else {
        format!("{},{:03}", grouped(number / 1000), number % 1000)
    }
}
