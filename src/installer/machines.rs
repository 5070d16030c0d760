//! Finds the machine of each member, and connects to it.

use super::AtSite;
use super::host::Host;
use super::inventory::{Inventory, Node};
use quorate_client::failure::{Failure, usage};
use quorate_client::output::{Output, Screen};
use quorate_proto::v1::{ListMembersResponse, MemberStatus};
use quorate_rules::Site;

pub(super) fn node_of(member: &MemberStatus, ssh: &str) -> Result<Node, Failure> {
    Ok(Node {
        id: member.id,
        site: member
            .site
            .parse()
            .map_err(|error| usage(format!("node {}: {error}", member.id)))?,
        ssh: ssh.to_owned(),
        address: member.address.clone(),
        may_have_voted: true,
    })
}

/// Every member, with the machine that the arguments or the inventory name.
pub(super) fn of_members(
    cluster: &ListMembersResponse,
    given: &[AtSite],
    inventory: Option<&Inventory>,
) -> Result<Vec<Node>, Failure> {
    if let Some(stray) = given.iter().find(|it| {
        cluster
            .members
            .iter()
            .all(|member| member.site != it.site.as_str())
    }) {
        return Err(usage(format!("no member is at the site {}", stray.site))
            .hint("`quoratectl member list` names the sites"));
    }
    let node = |member: &MemberStatus| {
        let (id, site) = (member.id, &member.site);
        let named = given
            .iter()
            .find(|it| it.site.as_str() == site)
            .map(|it| &it.text);
        let ssh = named.or_else(|| Some(&inventory?.node(id)?.ssh)).ok_or_else(|| {
            usage(format!("the machine of node {id} is not known"))
                .hint(format!("add {site}=root@HOST; or use the context that `cluster create` wrote, without QUORATE_CA or --ca"))
        })?;
        node_of(member, ssh)
    };
    cluster.members.iter().map(node).collect()
}

/// One machine after the other, because ssh may ask questions.
pub(super) async fn try_each<'m>(
    machines: impl IntoIterator<Item = (&'m Site, &'m str)>,
    screen: &mut Screen<'_>,
) -> Result<Vec<Result<Host, Failure>>, Failure> {
    let mut hosts = vec![];
    for (site, ssh) in machines {
        screen.progress(&format!("{site}: looking at {ssh}"))?;
        hosts.push(Host::connect(site, ssh).await);
    }
    Ok(hosts)
}

/// Names all that fail.
pub(super) fn require_all(
    tried: Vec<Result<Host, Failure>>,
    screen: &mut Screen<'_>,
) -> Result<Vec<Host>, Failure> {
    let (mut hosts, mut last) = (vec![], None::<Failure>);
    for host in tried {
        match host {
            Ok(host) => hosts.push(host),
            Err(failure) => {
                if let Some(earlier) = last
                    .replace(failure)
                    .filter(|_| screen.format == Output::Table)
                {
                    earlier.print(screen.format, screen.err)?;
                }
            }
        }
    }
    last.map_or(Ok(hosts), Err)
}

pub(super) async fn connect(nodes: &[Node], screen: &mut Screen<'_>) -> Result<Vec<Host>, Failure> {
    let machines = nodes.iter().map(|node| (&node.site, node.ssh.as_str()));
    require_all(try_each(machines, screen).await?, screen)
}

/// Removes what waits in the stages, because it has secrets. The next run does so too.
pub(super) async fn clean<'h>(hosts: impl IntoIterator<Item = &'h Host>) {
    for host in hosts {
        let _ = host.step(&["clean"]).await;
    }
}
