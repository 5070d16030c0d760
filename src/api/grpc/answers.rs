//! The results of operations as messages.

pub(super) use crate::convert::consequences::consequences;
use crate::convert::{self, texts};
use crate::operations::deploy::{DamagedService, DeployProgress};
use crate::operations::drain::{DrainStatus, DrainedService};
use crate::operations::drill::{DrillEvent, DrillReport};
use crate::operations::failover_time::FailoverTime;
use crate::operations::home::{HomeStatus, HomeSwitch};
use crate::operations::services::{
    AppliedFile, AppliedFiles, ApplyResult, FilePreview, FilePreviews, RemovalPreview,
    ServiceChange,
};
use quorate_inspect::drill::DrillFinding;
use quorate_proto::v1::{self, drill_response::Message};
use quorate_providers::ZoneListing;
use quorate_rules::millis;

pub(super) fn file_previews(previews: FilePreviews) -> v1::PreviewServiceResponse {
    v1::PreviewServiceResponse {
        following: previews.following.into_iter().map(file_preview).collect(),
        ..file_preview(previews.first)
    }
}

fn file_preview(preview: FilePreview) -> v1::PreviewServiceResponse {
    v1::PreviewServiceResponse {
        service: preview.service.to_string(),
        result: apply_result(preview.result).into(),
        warnings: preview.warnings,
        changes: preview.changes.into_iter().map(service_change).collect(),
        effect: preview.effect,
        confirmation: preview.confirmation,
        consequences: consequences(preview.consequences),
        allows_batches: preview.allows_batches,
        failover_time: preview.failover_time.map(failover_time),
        following: vec![],
        unprotected: preview.unprotected,
    }
}

pub(super) fn zone_listing(listing: ZoneListing) -> v1::ListZoneResponse {
    let mut records = vec![];
    for (name, types) in &listing.names {
        records.extend(types.iter().map(|(rtype, values)| v1::ZoneRecord {
            name: name.to_string(),
            r#type: rtype.to_string(),
            values: values.iter().map(ToString::to_string).collect(),
        }));
    }
    v1::ListZoneResponse { records }
}

pub(super) fn removal_preview(preview: RemovalPreview) -> v1::PreviewServiceResponse {
    v1::PreviewServiceResponse {
        service: preview.service.to_string(),
        changes: preview.changes.into_iter().map(service_change).collect(),
        confirmation: preview.confirmation,
        consequences: consequences(preview.consequences),
        ..Default::default()
    }
}

fn service_change(change: ServiceChange) -> v1::ServiceChange {
    v1::ServiceChange {
        subject: change.subject.word().to_owned(),
        record: change.record.as_ref().map(ToString::to_string),
        old: change.old,
        new: change.new,
        detail: change.detail,
        hint: change.hint,
        confirm: change.needs_confirmation,
        unread: change.is_unread,
    }
}

pub(super) fn applied_files(files: AppliedFiles) -> v1::ApplyServiceResponse {
    let following = files.following.into_iter();
    v1::ApplyServiceResponse {
        following: following
            .map(|file| file.map(applied_file).unwrap_or_default())
            .collect(),
        ..applied_file(files.first)
    }
}

fn applied_file(file: AppliedFile) -> v1::ApplyServiceResponse {
    v1::ApplyServiceResponse {
        result: apply_result(file.result).into(),
        warnings: file.warnings,
        consequences: consequences(file.consequences),
        following: vec![],
    }
}

fn apply_result(result: ApplyResult) -> v1::ApplyResult {
    match result {
        ApplyResult::Created => v1::ApplyResult::Created,
        ApplyResult::Changed => v1::ApplyResult::Changed,
        ApplyResult::Unchanged => v1::ApplyResult::Unchanged,
    }
}

fn failover_time(time: FailoverTime) -> v1::FailoverTime {
    v1::FailoverTime {
        detection_ms: millis(time.detection),
        publication_ms: time.publication.map(millis),
        ttl_ms: millis(time.ttl),
        forwarded_ms: time.forwarded.map(millis),
        detail: time.detail,
    }
}

pub(super) fn homecoming(switch: HomeSwitch) -> v1::Homecoming {
    let status = match switch.status {
        HomeStatus::Home => v1::HomeStatus::Home,
        HomeStatus::Ready => v1::HomeStatus::Ready,
        HomeStatus::Moving => v1::HomeStatus::Moving,
        HomeStatus::Held => v1::HomeStatus::Held,
    };
    v1::Homecoming {
        service: switch.service.to_string(),
        home: switch.home.map(String::from).unwrap_or_default(),
        status: status.into(),
        detail: switch.detail,
        epoch: switch.epoch.map(|epoch| epoch.0),
        runs_steps: switch.runs_steps,
        pauses_writes: switch.pauses_writes,
        is_forwarded: switch.is_forwarded,
    }
}

pub(super) fn deploy_progress(progress: DeployProgress) -> v1::FinishDeployResponse {
    let damaged = |damaged: DamagedService| v1::DamagedService {
        service: damaged.service.to_string(),
        down: texts(damaged.down),
        had_traffic: damaged.had_traffic,
    };
    v1::FinishDeployResponse {
        waiting: texts(progress.waiting),
        lapsed: texts(progress.lapsed),
        damaged: progress.damaged.into_iter().map(damaged).collect(),
        frozen: texts(progress.frozen),
        consequences: consequences(progress.consequences),
    }
}

pub(super) fn drained_service(drained: DrainedService) -> v1::DrainedService {
    let status = match drained.status {
        DrainStatus::Due => v1::DrainStatus::Due,
        DrainStatus::Moving => v1::DrainStatus::Moving,
        DrainStatus::Waiting => v1::DrainStatus::Waiting,
        DrainStatus::Held => v1::DrainStatus::Held,
    };
    v1::DrainedService {
        service: drained.service.to_string(),
        status: status.into(),
        to: texts(drained.to),
        detail: drained.detail,
    }
}

pub(super) fn drill_event(event: DrillEvent) -> v1::DrillResponse {
    let message = match event {
        DrillEvent::Progress(text) => Message::Progress(text),
        DrillEvent::Report(report) => Message::Report(drill_report(*report)),
    };
    v1::DrillResponse {
        message: Some(message),
    }
}

fn drill_report(report: DrillReport) -> v1::DrillReport {
    let stops = report.findings.iter().filter(|found| found.stops).count();
    v1::DrillReport {
        service: report.intent.service.to_string(),
        from: report.from.map(String::from),
        to: report.intent.to.to_string(),
        epoch: report.intent.epoch.0,
        stops: u32::try_from(stops).unwrap_or(u32::MAX),
        conclusion: report.conclusion,
        findings: report.findings.into_iter().map(finding).collect(),
        took_ms: millis(report.took),
        answered_by: report.answered_by,
        failover_time: report.failover_time.map(failover_time),
    }
}

pub(super) fn finding(check: DrillFinding) -> v1::Finding {
    v1::Finding {
        subject: check.finding.subject.into_owned(),
        outcome: convert::rule_outcome(check.finding.outcome).into(),
        detail: check.finding.detail,
        hint: convert::text(&check.finding.hint),
        node: check.seen_from.as_ref().map(|(node, _)| *node),
        site: check.seen_from.map(|(_, site)| site.to_string()),
        record: convert::text(&check.record),
        stops: check.stops,
    }
}
