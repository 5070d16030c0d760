//! What the sites observe together.
//!
//! | file | contents |
//! |---|---|
//! | `observed`, `endpoints`, `validation` | `Health`: the probes, their runs, and at which sites their failures count |
//! | `electorate` | `Electorate`: whose opinion counts now |
//! | `counting`, `addresses`, `database`, `degradation`, `deploys`, `votes` | `ServiceHealth`: the counts for one service, and their evidence |
//! | `outages` | `Outages`: when regions and servers were dead |

pub(crate) mod addresses;
pub(crate) mod counting;
pub(crate) mod database;
pub(crate) mod degradation;
pub(crate) mod deploys;
pub(crate) mod electorate;
pub(crate) mod endpoints;
pub(crate) mod observed;
pub(crate) mod outages;
pub(crate) mod validation;
pub(crate) mod votes;
