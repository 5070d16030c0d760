//! Removes one service, after showing what stops, and what stays behind in DNS.

use serde::Serialize;

use super::preview::describe_changes;
use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::consequences;
use quorate_client::failure::Failure;
use quorate_client::output::{Output, Screen, printable};
use quorate_proto::v1::{self, ServiceChange};
use quorate_rules::Record;

#[derive(Serialize)]
pub(super) struct Removal {
    pub service: String,
    removed: bool,
    changes: Vec<ServiceChange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consequences: Option<v1::Consequences>,
    /// For people: the consequences that came after the preview.
    #[serde(skip)]
    news: String,
    #[serde(skip)]
    confirmation: String,
}

impl Removal {
    /// Asks what it would do. Another service takes over the records in `taken`, so those do not stay behind.
    pub async fn preview(
        service: String,
        taken: &[Record],
        session: &Session,
    ) -> Result<Self, Failure> {
        let request = v1::PreviewServiceRequest {
            remove: service.clone(),
            view_only: true,
            ..Default::default()
        };
        let v1::PreviewServiceResponse {
            mut changes,
            consequences,
            confirmation,
            ..
        } = session
            .call(Kind::Read, request, Admin::preview_service)
            .await?;
        for record in taken {
            let (name, fence) = (record.to_string(), format!(" {} ", record.fence_name()));
            // A fence has a name of its own, or is described by its record.
            let is_its_fence = |change: &ServiceChange| {
                change.record.is_none()
                    && (change.detail.contains(&fence)
                        || change.detail.contains(&format!(" {name} ")))
            };
            changes.retain(|change| !is_its_fence(change));
            for change in changes
                .iter_mut()
                .filter(|change| change.record.as_ref() == Some(&name))
            {
                change.detail =
                    format!("{record} goes to another service, whose history begins again");
                change.hint = None;
            }
        }
        Ok(Self {
            service,
            removed: false,
            changes,
            consequences,
            news: String::new(),
            confirmation,
        })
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

    /// Whether it does more than every removal does.
    pub fn needs_attention(&self) -> bool {
        self.consequences.is_some() || self.changes.iter().any(|change| change.subject == "lease")
    }

    /// Names each service, and says once what every removal does.
    pub fn show_all(removals: &[Self], screen: &mut Screen<'_>) -> Result<(), Failure> {
        if screen.format == Output::Table {
            let names: Vec<_> = removals
                .iter()
                .map(|removal| printable(&removal.service))
                .collect();
            writeln!(
                screen.out,
                "! {} services would be removed. Their records and fences stay in DNS, and nobody moves them any more: {}",
                names.len(),
                names.join(", ")
            )?;
        }
        Ok(())
    }

    pub fn has_news(&self) -> bool {
        !self.news.is_empty()
    }

    pub async fn carry_out(&mut self, session: &Session) -> Result<(), Failure> {
        let request = v1::RemoveServiceRequest {
            service: self.service.clone(),
            confirmed: true,
            confirmation: self.confirmation.clone(),
        };
        let answer = session
            .call(Kind::Write, request, Admin::remove_service)
            .await?;
        self.news = consequences::update(&mut self.consequences, answer.consequences);
        self.removed = true;
        Ok(())
    }

    pub fn done(&self) -> String {
        format!("{}: removed\n{}", self.service, self.news)
    }
}
