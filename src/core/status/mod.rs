//! x

pub(crate) mod explain;
pub(crate) mod forecast;
pub(crate) mod news;
pub(crate) mod notice;
pub(crate) mod protection;
