//! A service of format 1b has an active region and perhaps an open switch. Today's has a decision, its delivery and a lease.

use ciborium::{Value, cbor};
use serde::{Deserialize, Serialize};

use crate::upgrade::UpgradeError;
use quorate_rules::{
    Cause, LEASE, OutsideChange, Placement, Progress, RegionName, Sentence, Service, Share, Switch,
};

/// The fields that format 2 no longer has.
const REPLACED: [&str; 6] = [
    "active",
    "share",
    "written",
    "stalled",
    "drift",
    "has_foreign_values",
];
/// The fields that take their place.
const ADDED: [&str; 5] = ["placement", "delivery", "lease", "excursion", "values"];

/// What the new fields follow from.
#[derive(Deserialize)]
struct Legacy {
    service: Service,
    active: Option<RegionName>,
    #[serde(default)]
    share: Option<Share>,
    open: Option<Switch>,
    history: Vec<Switch>,
    #[serde(default)]
    unconfirmed: bool,
    written: Value,
    stalled: Option<Sentence>,
    drift: Option<String>,
    #[serde(default)]
    has_foreign_values: bool,
}

/// Converts the CBOR of one service in place.
pub(super) fn convert(service: &mut Value) -> Result<(), UpgradeError> {
    let unknown = |error: ciborium::value::Error| UpgradeError::Unknown {
        what: "service",
        why: error.to_string(),
    };
    let legacy: Legacy =
        crate::upgrade::cbor::decode("service", &crate::upgrade::cbor::encode(service))?;
    let added = legacy.new_fields().map_err(unknown)?;
    if let Value::Map(fields) = service {
        fields.retain(|(key, _)| !key.as_text().is_some_and(|key| REPLACED.contains(&key)));
        fields.extend(ADDED.map(Value::from).into_iter().zip(added));
    }
    Ok(())
}

type Converted = Result<Value, ciborium::value::Error>;

fn value(of: impl Serialize) -> Converted {
    Value::serialized(&of)
}

impl Legacy {
    /// In the order of [`ADDED`].
    fn new_fields(&self) -> Result<[Value; 5], ciborium::value::Error> {
        Ok([
            value(self.placement())?,
            self.delivery()?,
            self.lease()?,
            self.excursion()?,
            cbor!({ "written" => self.written })?,
        ])
    }

    /// What the last observed switch led to.
    fn observed(&self) -> Option<Placement> {
        Some(Placement {
            share: self.share.clone(),
            ..Placement::whole(self.active.as_ref()?)
        })
    }

    fn placement(&self) -> Option<Placement> {
        self.open
            .as_ref()
            .map(Switch::placement)
            .or_else(|| self.observed())
    }

    /// The newest first.
    fn switches(&self) -> impl Iterator<Item = &Switch> {
        let all = self.open.iter().chain(self.history.iter().rev());
        all.filter(|switch| !switch.simulated)
    }

    fn delivery(&self) -> Converted {
        let is_delivered =
            self.placement().is_some() && !self.service.observe_only && !self.unconfirmed;
        let mut records = vec![];
        if is_delivered {
            for record in &self.service.records {
                records.push(self.record_delivery(value(record)?)?);
            }
        }

        let before_open = self
            .history
            .iter()
            .rev()
            .find(|switch| switch.written.is_some());
        let journey = match (&self.open, before_open) {
            (Some(open), Some(before)) if open.changes_primary() => cbor!({
                "origin" => before.placement(),
                "may_be_aborted" => open.cause.capabilities().recall.allows_abort(),
            })?,
            _ => Value::Null,
        };

        // Which record it is about is not known. The leader's first reads replace it.
        let change = self.drift.clone().map(|what| OutsideChange {
            what,
            region: None,
            is_foreign: self.has_foreign_values,
            targets: vec![],
            is_elsewhere: false,
            is_out_of_reach: false,
            unpublished: vec![],
        });
        cbor!({ "records" => records, "journey" => journey, "error" => self.stalled, "change" => change })
    }

    /// Format 1b knew its records only as a whole, so each is as far as the slowest.
    fn record_delivery(&self, record: Value) -> Converted {
        let progress = match &self.open {
            None => Progress::Answered,
            Some(open) if open.written.is_some() => Progress::Held,
            Some(_) => Progress::Pending,
        };
        let written = self.switches().find(|switch| switch.written.is_some());
        let held = written.map(|switch| (switch.epoch, switch.placement()));

        // Any switch since then may have reached some records.
        let mut under_way = vec![];
        for switch in self
            .switches()
            .take_while(|switch| switch.written.is_none())
        {
            if switch.superseded.is_some() && !under_way.contains(&&switch.to) {
                under_way.push(&switch.to);
            }
        }
        let lingering: Vec<_> = self
            .open
            .as_ref()
            .and(self.active.as_ref())
            .into_iter()
            .collect();
        cbor!({
            "record" => record,
            "progress" => progress,
            "held" => held,
            "under_way" => under_way,
            "lingering" => lingering,
            "behind_since" => self.open.as_ref().map(|open| open.authorised.at),
        })
    }

    /// The earlier release gave the first lease 31 s after the last switch was observed. This gives none sooner.
    fn lease(&self) -> Converted {
        let Some(placement) = self.placement().filter(|_| !self.unconfirmed) else {
            return Ok(Value::Null);
        };
        let last = self.switches().next();
        let observed = last.and_then(|switch| switch.observed);
        let first = observed.map(|stamp| stamp.at.after(LEASE + std::time::Duration::from_secs(1)));
        let gap_began = last
            .filter(|switch| switch.from.is_some())
            .map(|switch| switch.authorised.at);
        cbor!({ "region" => placement.primary, "first" => first, "previous" => null, "gap_began" => gap_began })
    }

    fn excursion(&self) -> Converted {
        let last = self
            .switches()
            .find(|switch| !matches!(switch.cause, Cause::Revise { .. }));
        let Some(
            switch @ Switch {
                cause:
                    Cause::Practice {
                        by,
                        is_return: false,
                    },
                from: Some(home),
                ..
            },
        ) = last
        else {
            return Ok(Value::Null);
        };
        cbor!({
            "home" => home,
            "away" => switch.to,
            "by" => by,
            "left" => switch.authorised.at,
            "arrived" => switch.observed.unwrap_or(switch.authorised).at,
        })
    }
}
