//! The decision in effect, and the switches that have not ended.

use crate::decision::pending::{Pending, Writer};
use crate::decision::placement::Placement;
use crate::decision::procedure::Procedure;
use crate::decision::switch::Switch;
use crate::model::names::Epoch;
use crate::model::stamp::Stamp;

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Decisions {
    /// That of the newest decision that is not pending.
    pub(super) epoch: Epoch,
    /// Where traffic should be; `None` until the records are adopted.
    pub(super) placement: Option<Placement>,
    /// The newest switch in effect, until it is observed or superseded.
    pub(super) open: Option<Box<Switch>>,
    /// A still newer one, until its steps let it take effect.
    pub(super) pending: Option<Box<Pending>>,
    /// Those between the two, which never took effect. The oldest is first.
    pub(super) replaced: Vec<Switch>,
}

impl Decisions {
    pub fn after(epoch: Epoch) -> Self {
        Self {
            epoch,
            ..Self::default()
        }
    }

    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub fn placement(&self) -> Option<&Placement> {
        self.placement.as_ref()
    }

    pub fn open(&self) -> Option<&Switch> {
        self.open.as_deref()
    }

    pub fn pending(&self) -> Option<&Pending> {
        self.pending.as_deref()
    }

    pub fn replaced(&self) -> &[Switch] {
        &self.replaced
    }

    /// Epochs never go back (invariant 1).
    pub fn advance_to(&mut self, epoch: Epoch) {
        self.epoch = self.epoch.max(epoch);
    }

    /// Returns the placement before.
    pub fn place(&mut self, placement: Placement) -> Option<Placement> {
        self.placement.replace(placement)
    }

    pub fn forget_placement(&mut self) {
        self.placement = None;
    }

    pub fn begin_delivery(&mut self, switch: Switch) {
        self.open = Some(Box::new(switch));
    }

    /// For its stamps and its evidence, which grow during the delivery.
    pub fn open_mut(&mut self) -> Option<&mut Switch> {
        self.open.as_deref_mut()
    }

    pub fn end_delivery(&mut self) -> Option<Switch> {
        self.open.take().map(|open| *open)
    }

    pub fn begin_steps(&mut self, switch: Switch, writer: Writer) {
        self.pending = Some(Box::new(Pending { switch, writer }));
    }

    /// For what its steps do to the writer, and for its servers.
    pub fn pending_mut(&mut self) -> Option<&mut Pending> {
        self.pending.as_deref_mut()
    }

    /// The steps of the newest switch.
    pub fn procedure_mut(&mut self) -> Option<&mut Procedure> {
        let pending = self.pending.as_mut().map(|pending| &mut pending.switch);
        pending
            .or(self.open.as_deref_mut())?
            .procedure
            .as_deref_mut()
    }

    /// Takes the pending switch out, so that it can take effect.
    pub fn end_steps(&mut self) -> Option<Switch> {
        self.pending.take().map(|pending| pending.switch)
    }

    /// Supersedes the pending switch alone. Its successor inherits what it has done to the writer.
    pub fn replace_pending(&mut self, stamp: Stamp) -> Writer {
        let Some(mut before) = self.pending.take() else {
            return Writer::Untouched;
        };
        before.switch.superseded = Some(stamp);
        self.replaced.push(before.switch);
        before.writer
    }

    /// Ends all switches, and returns them in the order of their epochs.
    pub fn supersede(&mut self, stamp: Stamp) -> Vec<Switch> {
        self.replace_pending(stamp);
        let mut ended: Vec<_> = self
            .end_delivery()
            .into_iter()
            .chain(std::mem::take(&mut self.replaced))
            .collect();
        for switch in &mut ended {
            switch.superseded.get_or_insert(stamp);
        }
        ended
    }

    /// For replays: goes on from what another state has in effect.
    pub fn continue_from(&mut self, other: Self) {
        self.epoch = other.epoch;
        self.placement = other.placement;
        self.open = other.open;
    }
}
