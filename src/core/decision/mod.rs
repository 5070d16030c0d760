//! x

pub(crate) mod checks;
pub(crate) mod due;
pub(crate) mod gates;
pub(crate) mod history;
pub(crate) mod outside;
pub(crate) mod rules;
pub(crate) mod seal;
pub(crate) mod sentence;
pub(crate) mod steady;
pub(crate) mod switch;
pub(crate) mod votes;
