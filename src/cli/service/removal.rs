//! Removes services, after showing what stops, and what stays behind in DNS.

use serde::Serialize;

use super::batches::{FOLLOWING, Queue};
use super::preview::describe_changes;
use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::{Output, Screen, count_services, printable};
use quorate_client::{consequences, fences};
use quorate_proto::v1::{self, ServiceChange};
use quorate_rules::Record;

#[derive(Serialize)]
pub(super) struct Removal {
    pub service: String,
    removed: bool,
    changes: Vec<ServiceChange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consequences: Option<v1::Consequences>,
    /// What has become of its fences, if their deletion was asked for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fences: Vec<v1::Fence>,
    /// For people: the consequences that came after the preview.
    #[serde(skip)]
    news: String,
    #[serde(skip)]
    confirmation: String,
    /// Whether a call has named it among its following removals.
    #[serde(skip)]
    was_sent: bool,
    #[serde(skip)]
    heritage: Heritage,
}

/// How many of a service's records other services take over.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Heritage {
    None,
    Some,
    All,
}

impl Heritage {
    fn describe(self) -> &'static str {
        match self {
            Self::None => "Their records and markers stay in DNS, nobody moves them any more",
            Self::Some => {
                "Other services take over some of their records, nobody moves the rest any more"
            }
            Self::All => "Other services take over their records",
        }
    }
}

impl Removal {
    /// Asks what the removal of `service` would do. The first of the `following` services may be previewed too.
    pub async fn preview(
        service: String,
        following: Vec<String>,
        session: &Session,
    ) -> Result<(Self, Vec<Self>), Failure> {
        let request = v1::PreviewServiceRequest {
            remove: service.clone(),
            view_only: true,
            following_removals: following.clone(),
            ..Default::default()
        };
        let mut answer = session
            .call(Kind::Read, request, Admin::preview_service)
            .await?;
        let new = |(service, preview): (String, v1::PreviewServiceResponse)| Self {
            service,
            removed: false,
            changes: preview.changes,
            consequences: preview.consequences,
            fences: vec![],
            news: String::new(),
            confirmation: preview.confirmation,
            was_sent: false,
            heritage: Heritage::None,
        };
        let others = following
            .into_iter()
            .zip(std::mem::take(&mut answer.following));
        Ok((new((service, answer)), others.map(new).collect()))
    }

    /// Previews these removals, in their order. If `is_brief`, the nodes read the records of only a few.
    pub async fn preview_all(
        services: Vec<String>,
        is_brief: bool,
        session: &Session,
        screen: &mut Screen<'_>,
    ) -> Result<Vec<Self>, Failure> {
        let mut removals = vec![];
        let mut queue = Queue::new(services, "removals are previewed");
        while let Some(service) = queue.next(screen)? {
            let count = if is_brief { FOLLOWING } else { 0 };
            let following = queue.files.iter().take(count).cloned().collect();
            let (first, others) = Self::preview(service, following, session).await?;
            queue.files.drain(..others.len());
            removals.push(first);
            removals.extend(others);
        }
        Ok(removals)
    }

    /// Other services take over these of its `records`, so they do not stay behind.
    pub fn hand_over(&mut self, taken: &[Record], records: usize) {
        self.heritage = match taken.len() {
            0 => Heritage::None,
            count if count < records => Heritage::Some,
            _ => Heritage::All,
        };
        for record in taken {
            let (name, fence) = (record.to_string(), format!(" {} ", record.fence_name()));
            // A fence has a name of its own, or is described by its record.
            let is_its_fence = |change: &ServiceChange| {
                change.record.is_none()
                    && (change.detail.contains(&fence)
                        || change.detail.contains(&format!(" {name} ")))
            };
            self.changes.retain(|change| !is_its_fence(change));
            let changes = self.changes.iter_mut();
            for change in changes.filter(|change| change.record.as_ref() == Some(&name)) {
                change.detail =
                    format!("{record} goes to another service, whose history begins again");
                change.hint = None;
            }
        }
    }

    /// The fences will be deleted, so the plan must not say that they stay.
    pub fn plan_fence_deletion(&mut self) {
        self.changes.retain(|change| change.subject != "fence");
        self.changes.push(ServiceChange {
            subject: "fence".to_owned(),
            detail: "its markers are deleted, where the provider can do that".to_owned(),
            confirm: true,
            ..ServiceChange::default()
        });
    }

    /// Shows a person what it would do.
    pub fn show(&self, screen: &mut Screen<'_>) -> Result<(), Failure> {
        if screen.format == Output::Table {
            let (name, changes) = (printable(&self.service), describe_changes(&self.changes));
            let ends = self.consequences.as_ref().map(consequences::describe);
            let ends = ends.unwrap_or_default();
            write!(screen.out, "{name} would be removed\n{changes}{ends}")?;
        }
        Ok(())
    }

    /// Whether it ends a hold, or has other consequences of its own.
    pub fn needs_attention(&self) -> bool {
        self.consequences.is_some()
    }

    /// Names each service, and says once what happens to the records of those that are alike.
    pub fn show_all(removals: &[Self], screen: &mut Screen<'_>) -> Result<(), Failure> {
        for heritage in [Heritage::None, Heritage::Some, Heritage::All] {
            let alike = removals
                .iter()
                .filter(|removal| removal.heritage == heritage);
            let names: Vec<_> = alike.map(|removal| printable(&removal.service)).collect();
            if screen.format == Output::Table && !names.is_empty() {
                writeln!(
                    screen.out,
                    "! {} would be removed. {}, and jobs that need their leases stop: {}",
                    count_services(names.len()),
                    heritage.describe(),
                    names.join(", ")
                )?;
            }
        }
        Ok(())
    }

    pub fn has_news(&self) -> bool {
        !self.news.is_empty()
    }

    /// Removes the service unless that is done. The first of the `later` ones may be removed too.
    pub async fn carry_out(
        &mut self,
        later: &mut [Self],
        session: &Session,
    ) -> Result<(), Failure> {
        if self.removed {
            return Ok(());
        }
        let count = later.len().min(FOLLOWING);
        let confirmed = |removal: &mut Self| {
            removal.was_sent = true;
            v1::ConfirmedRemoval {
                service: removal.service.clone(),
                confirmation: removal.confirmation.clone(),
            }
        };
        let request = v1::RemoveServiceRequest {
            service: self.service.clone(),
            confirmed: true,
            confirmation: self.confirmation.clone(),
            following: later[..count].iter_mut().map(confirmed).collect(),
        };
        let mut answer = match session
            .call(Kind::Write, request, Admin::remove_service)
            .await
        {
            // The earlier call has met an election, and removed more than it could say.
            Err(failure) if failure.exit == Exit::NotFound && self.was_sent => {
                self.removed = true;
                return Ok(());
            }
            answer => answer?,
        };
        for (removal, answer) in later.iter_mut().zip(std::mem::take(&mut answer.following)) {
            removal.note(answer);
        }
        self.note(answer);
        Ok(())
    }

    fn note(&mut self, answer: v1::RemoveServiceResponse) {
        self.news = consequences::update(&mut self.consequences, answer.consequences);
        self.removed = true;
    }

    pub fn done(&self) -> String {
        let fences = fences::describe_result(&self.fences);
        format!("{}: removed\n{}{fences}", self.service, self.news)
    }
}
