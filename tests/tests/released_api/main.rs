//! Uses the released Rust items as another crate would. If this target stops compiling, a change breaks callers: see
//! `docs/rust-api.md`.

#![allow(warnings, clippy::all, reason = "nothing here runs, and a lint is not a break")]

use std::marker::PhantomData;

/// Gives items a scope of their own, so that their names can repeat.
macro_rules! scope {
    ($($item:item)*) => {
        const _: () = { $($item)* };
    };
}

/// A reference points to exactly this type. The second statement rules out coercion, as from an array to a slice.
macro_rules! points_to {
    ($reference:expr, $type:ty) => {
        let found = crate::type_of($reference);
        let _: std::marker::PhantomData<$type> = found;
    };
}

/// A constant or a static has this type.
macro_rules! value {
    ($value:expr => $type:ty) => {
        scope! { fn check() { points_to!(&$value, $type); } }
    };
}

/// A type implements these traits. The compiler rejects a false bound that has no generic parameter.
macro_rules! implements {
    ($($bound:tt)*) => {
        scope! { fn check() where $($bound)* {} }
    };
}

/// A struct has these fields, and no other unless `..` follows. A pattern without `..` compiles only if callers can
/// construct the struct.
macro_rules! fields {
    ([$($generics:tt)*] $type:path { $($field:tt: $field_type:ty),* } $($rest:tt)?) => {
        scope! {
            fn check<$($generics)*>(value: &$type) {
                let $type { $($field: _,)* $($rest)? } = value;
                $(points_to!(&value.$field, $field_type);)*
            }
        }
    };
}

/// An enum has these variants, and no other unless `_` follows. `[..]` marks a variant that may gain fields.
macro_rules! variants {
    (
        [$($generics:tt)*] $($path:ident)::+ $(<$($argument:tt),*>)?
        { $($variant:ident $({ $($field:tt: $field_type:ty),* } $([$rest:tt])?)?),* } $($other:pat)?
    ) => {
        scope! {
            use $($path)::+ as Enum;
            fn check<$($generics)*>(value: &Enum $(<$($argument),*>)?) {
                match *value {
                    $(Enum::$variant $({ $($field: _,)* $($rest)? })? => {
                        $($(if let Enum::$variant { $field: field, .. } = value {
                            points_to!(field, $field_type);
                        })*)?
                    })*
                    $($other => {})?
                }
            }
        }
    };
}

fn type_of<T: ?Sized>(_: &T) -> PhantomData<T> {
    PhantomData
}

#[rustfmt::skip]
mod generated;
mod released_paths;

/// Gives the target a line in test reports. The compiler has done the checking.
#[test]
fn callers_of_released_items_compile() {}
