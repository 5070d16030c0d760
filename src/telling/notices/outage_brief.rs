//! The three alerts of an outage: it has begun, users are served, it is over.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use quorate_rules::{
    Brief, ENDLESS, Failback, Occasion, Priority, RegionName, Sabotage, ServiceName, ServiceState,
    TargetName, name_all, name_some,
};

use crate::incident::impact::{Impact, down_time};
use crate::notices::brief::{brief_of_situation, title_of_alarm};
use crate::notices::group::{Group, Stage};
use crate::state::ClusterState;
use crate::status::prospect::{Course, Prospect, Users};
use crate::status::situation::{Situation, most_pressing};
use crate::status::users::Harm;
use crate::wording::spoken::{Subject, spoken_duration};

/// The verdicts of a region that comes back follow each other within this time.
const RETURN_TIME: Duration = Duration::from_secs(10);

/// What an outage has cost the services of a group. A channel of some services gets only their times.
pub(super) struct Toll {
    pub down: Duration,
    pub affected: Duration,
}

/// An outage, as the services of one group have it.
struct Outage<'a> {
    state: &'a ClusterState,
    group: &'a Group,
    region: &'a RegionName,
    services: Vec<&'a ServiceState>,
    prospects: Vec<Prospect>,
    toll: Option<Toll>,
}

impl ClusterState {
    fn services_of<'a>(&'a self, group: &'a Group) -> impl Iterator<Item = &'a ServiceState> {
        let names = group.services.keys();
        names.filter_map(|name| self.services().get(name))
    }

    pub(super) fn toll_of(&self, group: &Group, incident: u64) -> Option<Toll> {
        let (incident, now) = (self.incidents().get(&incident)?, self.moment());
        let names = group.services.keys();
        let impacts = names.filter_map(|name| incident.services.get(name));
        // An incident also has the waves whose end people have got already.
        let clock = &self.outages().clock;
        let said = group.first_said.map_or(now, |at| clock.moment(at)).elapsed;
        let waves = impacts
            .clone()
            .filter_map(|impact| impact.wave_before(said));
        // So has a service that this wave has reached only later.
        let newest = waves.clone().map(|wave| wave.start).max();
        let present = waves.filter(|wave| Some(wave.end) >= newest);
        let since = present.map(|wave| wave.start).min();
        let since = since.filter(|_| self.version().number.has_briefs());
        let since = since.unwrap_or_default();
        let affected = |impact: &Impact| impact.affected.sum(since, now.elapsed);
        Some(Toll {
            affected: impacts.clone().map(affected).max()?,
            down: down_time(impacts, since, now),
        })
    }

    pub(super) fn stage_of(&self, group: &Group, region: &RegionName) -> Stage {
        let is_harmed = |service: &ServiceState| {
            let own = service.config().region(region);
            own.is_some_and(|own| self.harm_in(service, own) != Harm::default())
                || self.errors_from_caches(service, region).is_some()
        };
        if self.services_of(group).any(is_harmed) {
            return Stage::Harm;
        }
        // Only the end of an urgent alert depends on the other findings, which cost more.
        let mut prospects = group.services.keys().filter_map(|it| self.prospect_of(it));
        let mut returns = self.services_of(group).filter_map(|it| it.up_since(region));
        let is_returning = returns.any(|since| self.log_time().since(since) < RETURN_TIME);
        if group.was_urgent()
            && (is_returning || prospects.any(|it| it.users.suffer() || it.needs_person()))
        {
            Stage::Unsettled
        } else {
            Stage::Served
        }
    }

    /// The servers that are still down, in a region that serves again.
    pub(super) fn dead_servers_of(&self, group: &Group, region: &RegionName) -> BTreeSet<IpAddr> {
        let mut dead = BTreeSet::new();
        for service in self.services_of(group) {
            let verdicts = service.address_verdicts(region);
            let down = verdicts.filter(|(_, verdict)| verdict.down_since().is_some());
            let addresses = down.map(|(address, _)| address);
            dead.extend(addresses.filter(|address| !service.is_server_drained(*address)));
        }
        dead
    }

    pub(super) fn brief_of_outage(
        &self,
        group: &Group,
        incident: u64,
        region: &RegionName,
        occasion: Occasion,
    ) -> Brief {
        let services: Vec<_> = self.services_of(group).collect();
        let prospect = |service: &&ServiceState| {
            let mut findings = self.findings(service);
            findings.retain(|_| !Sabotage::AlertsIgnoreFindings.active());
            self.prospect(service, &findings)
        };
        let outage = Outage {
            state: self,
            group,
            region,
            prospects: services.iter().map(prospect).collect(),
            services,
            toll: self.toll_of(group, incident),
        };
        let has_trouble = |it: &Prospect| it.users.suffer() || it.needs_person();
        if occasion == Occasion::End {
            outage.end()
        } else if outage.prospects.iter().any(has_trouble) {
            outage.beginning()
        } else {
            outage.served()
        }
    }
}

impl Outage<'_> {
    fn subject(&self, is_meant: impl Fn(&ServiceState) -> bool) -> Subject {
        let meant = self.services.iter().filter(|service| is_meant(service));
        Subject::of(meant.map(|service| &service.config().name))
    }

    fn is_down_for(&self, service: &ServiceState) -> bool {
        service.down_since(self.region).is_some()
    }

    /// `us`, if all these services have the same other regions.
    fn destination(&self, is_meant: impl Fn(&ServiceState) -> bool) -> Option<String> {
        let meant = self.services.iter().filter(|service| is_meant(service));
        let place = |service: &&ServiceState| match service.pending() {
            Some(pending) => pending.to.to_string(),
            None => name_all(service.active_regions().filter(|it| *it != self.region)),
        };
        let mut places: BTreeSet<_> = meant.map(place).collect();
        places.remove("");
        places.pop_first().filter(|_| places.is_empty())
    }

    /// `Checks of eu fail from dublin, paris and rome.`
    fn witnesses(&self) -> Option<String> {
        let service = self.services.iter().find(|it| self.is_down_for(it))?;
        let sites = name_all(self.state.witnesses(service, self.region));
        (!sites.is_empty()).then(|| format!("Checks of {} fail from {sites}.", self.region))
    }

    fn situation(&self) -> Situation {
        Situation::new(&self.prospects, &[], self.state.moment().wall)
    }

    fn beginning(&self) -> Brief {
        let region = self.region;
        let suffering = self.prospects.iter().filter(|it| it.users.suffer());
        let suffering: BTreeSet<&ServiceName> = suffering.map(|it| &it.service).collect();
        let suffers = |service: &ServiceState| suffering.contains(&service.config().name);
        let subject = self.subject(suffers);
        let course = most_pressing(&self.prospects).map(|pressing| &pressing.course);
        let title = match (course, self.destination(suffers)) {
            (Some(Course::Approval { .. } | Course::AllDown), _) => title_of_alarm(&self.prospects),
            (Some(course), _) if course.needs_person() => {
                let held = self.prospects.iter().filter(|it| it.needs_person());
                let held = Subject::of(held.map(|prospect| &prospect.service));
                format!(
                    "Region {region} is down, and {} you",
                    held.with("needs", "need")
                )
            }
            _ if !self.services.iter().any(|it| self.is_down_for(it)) => {
                format!(
                    "Region {region} has lost a server: {} recovering",
                    subject.with("is", "are")
                )
            }
            (_, Some(to)) => {
                format!(
                    "Region {region} is down: {} moving to {to}",
                    subject.with("is", "are")
                )
            }
            (_, None) => format!(
                "Region {region} is down: {} moving",
                subject.with("is", "are")
            ),
        };

        let mut situation = self.situation();
        let has_stopped =
            |service: &&ServiceState| self.state.has_stopped_forwarding(service, region);
        if self.services.iter().any(has_stopped) {
            situation.users += &format!(" The web server in {region} has stopped forwarding them.");
        } else if let Some(witnesses) = self.witnesses() {
            situation.users += &format!(" {witnesses}");
        }
        brief_of_situation(title, situation, &self.prospects)
    }

    /// `Users had errors for 3 min 8 s.`
    fn past_errors(&self) -> Option<String> {
        let affected = self.toll.as_ref().map(|toll| toll.affected);
        let time = spoken_duration(affected.filter(|time| !time.is_zero())?);
        Some(format!("Users had errors for {time}."))
    }

    /// Whether the region is down only for services that had no users there. It may have come back for the others.
    fn is_down_only_as_standby(&self) -> bool {
        let is_untouched = |service: &&ServiceState| {
            let name = &service.config().name;
            let incident = self.state.incidents.current(name, self.region);
            incident.is_some_and(|(_, impact)| {
                impact.moves.is_empty() && impact.affected.sum(0, ENDLESS).is_zero()
            })
        };
        let down = || self.services.iter().filter(|it| self.is_down_for(it));
        let is_down_for_some = (1..self.services.len()).contains(&down().count());
        is_down_for_some && down().all(is_untouched)
    }

    /// No user suffers, and the outage goes on.
    fn served(&self) -> Brief {
        let region = self.region;
        let is_down = |service: &ServiceState| self.is_down_for(service);
        let down = self.subject(is_down);
        let (errors, was_urgent) = if self.is_down_only_as_standby() {
            (None, false)
        } else {
            (self.past_errors(), self.group.was_urgent())
        };
        let is_up_in_part = self.services.iter().all(|it| it.is_partly_up(region));
        let is_known = self.prospects.iter().all(|it| it.users == Users::Served);
        let title = match self.destination(is_down) {
            _ if down.count == 0 => format!("Region {region} is up again, after several failures"),
            _ if errors.is_none() && !was_urgent && is_up_in_part => {
                format!("Standby region {region} has lost a server for {down}")
            }
            _ if errors.is_none() && !was_urgent => {
                format!("Standby region {region} is down for {down}")
            }
            Some(to) if is_known => {
                let all = if down.count > 2 && down.count == self.services.len() {
                    "All "
                } else {
                    ""
                };
                format!("{all}{} in region {to}", down.with("now runs", "now run"))
            }
            _ => format!("{} left region {region}", down.with("has", "have")),
        };
        let has_spare = |service: &&ServiceState| {
            let regions = service.config().regions.iter();
            regions.filter(|it| service.is_live(&it.name)).count() > 1
        };
        let forwards = |service: &&ServiceState| {
            self.state
                .is_forwarded(service, &TargetName::region(region))
        };
        let repair = if self.services.iter().any(forwards) {
            format!(
                "Not urgent: repair {region}, but keep its web server on. It forwards users until DNS follows."
            )
        } else if down.count == 0 {
            format!("Not urgent: find out why {region} fails again and again.")
        } else if is_up_in_part || self.services.iter().all(has_spare) {
            format!("Not urgent: repair {region} when you can.")
        } else {
            format!("Not urgent, but there is no standby until you repair {region}.")
        };
        let priority = if was_urgent {
            Priority::Good
        } else {
            Priority::Later
        };
        let second = errors.or_else(|| self.witnesses());
        let lines = [Some(self.situation().users), second, Some(repair)];
        Brief::new(title, lines.into_iter().flatten(), priority)
    }

    fn end(&self) -> Brief {
        let region = self.region;
        let dead = self.state.dead_servers_of(self.group, region);
        let has_region = |service: &&ServiceState| service.config().region(region).is_some();
        let title = if !dead.is_empty() {
            format!("Region {region} serves without {}", name_some(&dead, 1))
        } else if self.services.iter().any(has_region) {
            format!("Region {region} is up again")
        } else {
            format!("Region {region} was removed")
        };
        let situation = self.situation();
        if self
            .prospects
            .iter()
            .any(|it| it.users.suffer() || it.needs_person())
        {
            return brief_of_situation(title, situation, &self.prospects);
        }

        let errors = self.past_errors();
        let errors = errors.unwrap_or_else(|| "No user had errors.".to_owned());
        if !dead.is_empty() {
            let repair = "Not urgent: repair the dead servers when you can.".to_owned();
            return Brief::new(title, [situation.users, errors, repair], Priority::Later);
        }
        let length = self.toll.as_ref().map(|toll| spoken_duration(toll.down));
        let length = length.map(|time| format!("The outage lasted {time}. "));
        let past = length.unwrap_or_default() + &errors;
        Brief::new(
            title,
            [situation.users, past, self.way_back()],
            Priority::Good,
        )
    }

    fn way_back(&self) -> String {
        let is_away = |service: &ServiceState| service.prefers(self.region);
        let stays = |service: &ServiceState| {
            is_away(service) && service.config().policy.failback == Failback::Manual
        };
        let (away, staying) = (self.subject(is_away), self.subject(stays));
        if staying.count > 0 {
            format!(
                "Not urgent: move {staying} back to {} when it suits you.",
                self.region
            )
        } else if away.count > 0 {
            format!(
                "Nothing to do: {} back automatically.",
                away.with("moves", "move")
            )
        } else {
            "Nothing to do.".to_owned()
        }
    }
}
