//! Findings about the names of a service without records.

use crate::findings::finding::Finding;
use crate::findings::kind::FindingKind;
use crate::findings::service::Survey;
use crate::health::report::DnsOpinion;

impl Survey<'_> {
    pub(super) fn of_dns(&self) -> Option<Finding> {
        let file = self.service.config();
        if !file.has_records() && file.dns.is_none() {
            let finding = self.finding(
                FindingKind::DnsUnwatched,
                "",
                "Quorate does not see what DNS answers",
            );
            return Some(finding.because(
                "the service file has no [dns] table, so a broken name raises no alarm".to_owned(),
            ));
        }

        let (kind, text, cause) = match self.state.dns_opinion(self.service)? {
            DnsOpinion::Wrong(cause) => (
                FindingKind::WrongAnswer,
                "DNS does not answer the active region",
                cause,
            ),
            DnsOpinion::Incomplete(cause) => (
                FindingKind::SilentNameserver,
                "the nodes get no answer from a nameserver",
                cause,
            ),
            DnsOpinion::Right | DnsOpinion::Unattributed => return None,
        };
        Some(
            self.finding(kind, "", text)
                .because((!cause.is_empty()).then(|| cause.clone()))
                .with_command(self.command("switch drill")),
        )
    }
}
