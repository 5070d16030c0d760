//! `PreviewDestroy` and `DeleteFences`: their results as messages.

use crate::operations::leaving::{DestroyPreview, Fence, FenceStatus, FinalTraffic};
use quorate_proto::v1;

pub(super) fn preview(preview: DestroyPreview) -> v1::PreviewDestroyResponse {
    v1::PreviewDestroyResponse {
        traffic: preview.traffic.into_iter().map(traffic).collect(),
        fences: preview.fences.into_iter().map(fence).collect(),
    }
}

pub(super) fn deletion(deleted: Fence) -> v1::DeleteFencesResponse {
    v1::DeleteFencesResponse {
        fence: Some(fence(deleted)),
    }
}

fn traffic(traffic: FinalTraffic) -> v1::FinalTraffic {
    v1::FinalTraffic {
        service: traffic.service.to_string(),
        placement: traffic.placement.map(|placement| placement.to_string()),
        away_from: traffic.away_from.map(|home| home.to_string()),
        can_go_home: traffic.can_go_home,
        remarks: traffic.remarks,
    }
}

fn fence(fence: Fence) -> v1::Fence {
    let (status, why) = match fence.status {
        FenceStatus::Deletable => (v1::FenceStatus::Deletable, None),
        FenceStatus::Deleted => (v1::FenceStatus::Deleted, None),
        FenceStatus::Stays(why) => (v1::FenceStatus::Stays, Some(why)),
        FenceStatus::Failed(why) => (v1::FenceStatus::Failed, Some(why)),
    };
    v1::Fence {
        service: fence.service.to_string(),
        provider: fence.record.provider.to_string(),
        place: fence.place,
        status: status.into(),
        why,
    }
}
