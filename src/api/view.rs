//! What a node knows at one moment, as a cheap copy that holds no lock.

use std::collections::BTreeMap;

use crate::cluster::Cluster;
use crate::standing::Standing;
use quorate_proto::v1::{ListMembersResponse, ReadInfo};
use quorate_rules::EndpointId;
use quorate_telling::ClusterState;

pub(crate) struct NodeView {
    pub state: ClusterState,
    pub read: ReadInfo,
    pub standing: Standing,
    /// It names a leader only while there is a quorum.
    pub members: ListMembersResponse,
    /// Whether this node's last check of each endpoint passed. `None` while there is a quorum.
    pub own_checks: Option<BTreeMap<EndpointId, bool>>,
}

impl NodeView {
    pub fn of(cluster: &dyn Cluster) -> Self {
        let standing = cluster.standing();
        let mut members = cluster.membership();
        // A leader that no quorum of the cluster follows switches nothing.
        if standing != Standing::Current {
            members.leader = None;
        }
        let own_checks = members.leader.is_none().then(|| cluster.own_checks());
        let (state, read) = cluster.copy();
        Self {
            state,
            read,
            standing,
            members,
            own_checks,
        }
    }
}
