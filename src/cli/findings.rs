//! The words of findings. Which ones there are, their order and their weight come from the node.

use quorate_proto::v1::StatusFinding;

/// Leaves out each finding that another one on the same screen explains.
pub fn unexplained<'f>(
    findings: &'f [StatusFinding],
    of_cluster: &[StatusFinding],
) -> Vec<&'f StatusFinding> {
    let is_explained = |finding: &StatusFinding| {
        let mut others = findings.iter().chain(of_cluster);
        others.any(|other| finding.explained_by.as_ref() == Some(&other.kind))
    };
    findings
        .iter()
        .filter(|finding| !is_explained(finding))
        .collect()
}

/// What users suffer most.
pub fn harm(findings: &[StatusFinding]) -> Option<&str> {
    findings.iter().find_map(|finding| finding.harm.as_deref())
}

/// Its text and its cause.
pub fn describe(finding: &StatusFinding) -> String {
    // The guides call these notes by their labels. Any other text speaks for itself.
    let label = match finding.kind.as_str() {
        "overload" => "OVERLOAD: ",
        "no-writes" => "NO WRITES: ",
        "stuck" => "stuck: ",
        "drift" => "drift: ",
        "frozen" => "frozen: ",
        "observed" => "observe: ",
        _ => "",
    };
    match &finding.cause {
        Some(cause) => format!("{label}{}: {cause}", finding.text),
        None => format!("{label}{}", finding.text),
    }
}
