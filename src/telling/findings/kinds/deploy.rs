//! A deploy, and the findings that follow from it.

use quorate_rules::RegionName;

use crate::findings::advice::Advice;
use crate::findings::condition::Condition;
use crate::findings::finding::Finding;
use crate::findings::kind::{End, FindingKind, Kind, NoticeRules};
use crate::findings::kinds::protection::FROZEN_TOPIC;
use crate::findings::survey::Survey;
use crate::status::deploy::{deploy_explains, deploy_explains_harm, has_restarted_in_deploy};
use crate::status::readiness::{Defect, Hindrance};

pub(super) const KINDS: &[FindingKind] = &[FindingKind::DEPLOY];

impl FindingKind {
    pub const DEPLOY: Self = Self(&Kind {
        in_service: Some(deploy),
        notice: Some(NoticeRules::new(
            FROZEN_TOPIC,
            0,
            End::AtOnce("the deploy has ended"),
        )),
        ..Kind::new(
            "deploy",
            Condition::Unprotected,
            "A deploy has stopped automatic switches",
        )
    });
}

fn deploy(survey: &Survey<'_>) -> Option<Finding> {
    let deploy = survey.service.longest_deploy()?;
    let text = format!("deploy by {}", deploy.freeze.by);
    let finding = survey.finding(FindingKind::DEPLOY, "", text);
    Some(finding.because(deploy.reason.clone()).planned_if(true))
}

impl Survey<'_> {
    /// A finding that a deploy explains keeps its condition, because users get the errors all the same. It only loses its notice.
    pub fn allow_for_deploy(&self, mut finding: Finding) -> Finding {
        // An alarm that has begun ends only with its condition.
        let topic = finding.topic.as_ref();
        let has_rung = topic.is_some_and(|topic| self.state.notices().is_open(topic));
        if finding.is_planned || has_rung || !self.follows_from_deploy(&finding) {
            return finding;
        }
        if !finding.restates_condition {
            finding.text.insert_str(0, "during a deploy, ");
        }
        finding
            .planned_if(true)
            .with_notice_if(false)
            .with_command(self.advice(Advice::Explain))
    }

    fn follows_from_deploy(&self, finding: &Finding) -> bool {
        let Self { state, service, .. } = *self;
        if service.recent_deploys().next().is_none() {
            return false;
        }
        let of_region = [
            FindingKind::REGION_DOWN,
            FindingKind::DEAD_SERVER,
            FindingKind::DEGRADED,
        ];
        if of_region.contains(&finding.kind) {
            let mut regions = service.config().regions.iter();
            regions
                .find(|region| region.name.as_str() == finding.subject)
                .is_some_and(|region| deploy_explains(state, service, &region.name))
        } else if finding.kind == FindingKind::BLOCKED {
            deploy_explains_harm(state, service)
        } else if [FindingKind::NOT_PROTECTED, FindingKind::AT_RISK].contains(&finding.kind) {
            self.is_restarting() || self.only_lacks_steadiness()
        } else {
            false
        }
    }

    /// Whether a deploy has a region or a server down now.
    fn is_restarting(&self) -> bool {
        let Self { state, service, .. } = *self;
        let Some(began) = service.deploying_since() else {
            return false;
        };
        service.targets().any(|target| {
            service.target_down_since(&target) >= Some(began)
                && deploy_explains(state, service, &target.region)
        })
    }

    /// Whether protection returns once the regions that a deploy has restarted have been up for `steady`.
    fn only_lacks_steadiness(&self) -> bool {
        let has_restarted = |region: &RegionName| has_restarted_in_deploy(self.service, region);
        let defects = self.status.readiness.defects.iter();
        let mut hidden = defects.filter(|defect| defect.is_hidden()).peekable();
        hidden.peek().is_some()
            && hidden.all(|defect| {
                matches!(defect, Defect::Standby { region, why: Hindrance::NotSteady } if has_restarted(region))
            })
    }
}
