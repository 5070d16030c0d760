//! The limits that all services of a cluster share. A preview sees one file, so files that are too much only together are found here.

use super::present::Present;
use quorate_client::failure::{Exit, Failure};
use quorate_rules::{ENDPOINTS_LIMIT, Refusal};
use quorate_service_file::{FILES_LIMIT, parse_stored};

/// A service and its new file. A removal has none.
pub(super) type Step<'a> = (&'a str, Option<&'a str>);

/// Fails if the cluster would refuse one of these steps, after those before it.
pub(super) fn require_room(present: &Present, steps: &[Step<'_>]) -> Result<(), Failure> {
    if steps.len() < 2 {
        return Ok(());
    }
    let refusal = |why: String| {
        Failure::new(Exit::Refused, format!("nothing was changed: {why}"))
            .hint("remove or shorten other services first")
    };
    if let Some(total) = first_excess(present, steps, count_probes, ENDPOINTS_LIMIT) {
        return Err(refusal(Refusal::TooManyEndpoints(total).to_string()));
    }
    if first_excess(present, steps, str::len, FILES_LIMIT).is_some() {
        let limit = FILES_LIMIT >> 20;
        return Err(refusal(format!(
            "all service files together would have more than {limit} MiB"
        )));
    }
    Ok(())
}

/// The first total above the limit that a growing file causes.
fn first_excess(
    present: &Present,
    steps: &[Step<'_>],
    size_of: fn(&str) -> usize,
    limit: usize,
) -> Option<usize> {
    let sizes = present.0.values().map(|service| size_of(&service.toml));
    let mut total: usize = sizes.sum();
    steps.iter().find_map(|(service, file)| {
        let old = present.file_of(service).map_or(0, size_of);
        let new = file.map_or(0, size_of);
        total = total + new - old;
        (new > old && total > limit).then_some(total)
    })
}

fn count_probes(file: &str) -> usize {
    let regions = parse_stored(file)
        .into_iter()
        .flat_map(|service| service.regions);
    regions.map(|region| region.probes.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::v1::AppliedService;

    #[test]
    fn files_that_fit_alone_can_be_too_much_together() {
        let old = AppliedService {
            toml: "x".repeat(FILES_LIMIT - 10),
            ..AppliedService::default()
        };
        let present = Present([("old".to_owned(), old)].into());
        let (a, b) = (("a", Some("123456")), ("b", Some("123456")));
        assert!(require_room(&present, &[a, b]).is_err());
        assert!(require_room(&present, &[a, ("old", None), b]).is_ok());
    }
}
