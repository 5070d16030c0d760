//! The consequences of a change as a message.

use super::texts;
use crate::operations::consequences::Consequences;
use crate::operations::holds::Hold;
use quorate_proto::v1;
use quorate_rules::{ServiceName, millis};
use quorate_telling::ComingMove;

/// `None` if there is nothing to name.
pub fn consequences(all: Consequences) -> Option<v1::Consequences> {
    if all.is_empty() {
        return None;
    }
    Some(v1::Consequences {
        ended: all.ended.into_iter().map(hold).collect(),
        remaining: all.remaining.into_iter().map(hold).collect(),
        moves: all.moves.into_iter().map(coming_move).collect(),
    })
}

pub fn hold(hold: Hold) -> v1::Hold {
    v1::Hold {
        kind: hold.kind.word().to_owned(),
        service: hold.service.as_ref().map(ServiceName::to_string),
        subject: hold.subject,
        detail: hold.detail,
        replaced_by: hold.replaced_by,
    }
}

pub fn coming_move((service, coming): (ServiceName, ComingMove)) -> v1::ComingMove {
    v1::ComingMove {
        service: service.to_string(),
        cause: coming.cause.word().to_owned(),
        active_regions: texts(coming.to.active()),
        dropped_addresses: texts(coming.to.dropped.values().flatten()),
        added_addresses: texts(&coming.added),
        placement: coming.to.to_string(),
        due_in_ms: millis(coming.wait),
        has_steps: coming.has_steps,
        needs_approval: coming.needs_approval,
    }
}
