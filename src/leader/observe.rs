//! The end of a switch: do the nameservers answer what was written?

use futures::future::join_all;
use tracing::info;

use super::{Leader, LeadershipLost, Log, execute::DesiredState};
use crate::core::{Action, Response, ServiceName};

impl<L: Log> Leader<L> {
    /// Asks the nameservers and ends the switch. Reports each nameserver that does not answer the new values in time.
    pub(super) async fn observe(
        &self,
        name: &ServiceName,
        desired: &DesiredState,
    ) -> Result<(), LeadershipLost> {
        let epoch = desired.switch.epoch;
        let checks = desired.records.iter().map(async |(record, rrset)| {
            let provider = self.context.providers.get(&record.provider);
            let published =
                provider.map_or_else(|| rrset.clone(), |provider| provider.normalize(rrset));
            self.context
                .nameservers
                .wait_for_answer(record, &published, self.context.nameserver_timeout)
                .await
        });
        let answers = join_all(checks).await.concat();
        let (nameservers, agreeing) = (
            answers.len(),
            answers.iter().filter(|answer| answer.agrees).count(),
        );
        let unseen = if agreeing == 0 {
            ", but no nameserver was seen to answer it"
        } else {
            ""
        };
        match self
            .propose(Action::Observed {
                service: name.clone(),
                epoch,
                answers,
            })
            .await?
        {
            Response::Refused(why) => {
                info!(service = %name, %epoch, "the nameservers answered too late: {why}")
            }
            _ => {
                info!(service = %name, %epoch, nameservers, agreeing, "switch complete: traffic goes to {}{unseen}", desired.switch.traffic());
            }
        }
        Ok(())
    }
}
