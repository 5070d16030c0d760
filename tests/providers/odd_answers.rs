//! A check passes only on the answer that proves it. Each provider's test gives other answers to each call of its check.

use quorate::providers::Finding;
use quorate::rules::RuleOutcome;
use serde_json::json;

use super::contract::Subject;
use super::over_http::Call;
use crate::common::fault_proxy::{Fault, FaultProxy, Reply};

/// No answer may make a finding longer than this.
const LONGEST_DETAIL: usize = 2_000;

/// An answer, and the words of it that a finding must quote.
pub type OddAnswer = (Fault, String);

pub fn answer(status: u16, body: &str, words: &str) -> OddAnswer {
    let reply = Reply {
        status,
        headers: vec![],
        body: body.to_owned(),
    };
    (Fault::Refuse(reply), words.to_owned())
}

/// What a gateway or another program may answer in place of any API.
fn of_gateways() -> Vec<OddAnswer> {
    let pages = [302, 400, 401, 403, 404, 405, 409, 502]
        .map(|status| (Fault::html(status, false), status.to_string()));
    let flood = json!("x".repeat(2 * LONGEST_DETAIL)).to_string();
    let successes =
        ["", "{}", "null", "<html>Sign in</html>", &flood].map(|body| answer(200, body, ""));
    let silence = (Fault::Drop { applied: false }, String::new());
    pages
        .into_iter()
        .chain(successes)
        .chain([silence])
        .collect()
}

pub fn of_cloudflare() -> Vec<OddAnswer> {
    let errors = [
        (404, 7_003, "Could not route"),
        (404, 4_711, "Something else is missing"),
        (400, 1_002, "validation failed"),
        (403, 10_502, "Too many authentication failures"),
        (200, 971, "Please wait"),
        (500, 81_044, "Record does not exist"),
        (403, 1_001, "object not found"),
    ];
    let refusal = |(status, code, message): (u16, u32, &str)| {
        let body = json!({ "success": false, "errors": [{ "code": code, "message": message }] });
        answer(status, &body.to_string(), message)
    };
    errors.map(refusal).into()
}

pub fn of_ovh() -> Vec<OddAnswer> {
    vec![
        answer(
            403,
            r#"{"errorCode":"INVALID_CREDENTIAL"}"#,
            "INVALID_CREDENTIAL",
        ),
        answer(
            460,
            r#"{"message":"This service is expired"}"#,
            "is expired",
        ),
    ]
}

/// `proofs` has each call with the subject of the finding that it proves. The answers of gateways are always tried.
pub async fn assert_none_passes(
    at: &dyn Subject,
    proxy: &FaultProxy,
    proofs: &[(Call, &str)],
    own_answers: &[OddAnswer],
) {
    let check = async || at.provider().check_permissions(&at.record()).await;
    let mut wrong = vec![];
    for (call, subject) in proofs {
        let is_proven =
            |found: &Finding| found.subject == *subject && found.outcome == RuleOutcome::Pass;
        assert!(
            check().await.iter().any(is_proven),
            "{subject} never passes"
        );

        for (fault, words) in of_gateways().iter().chain(own_answers) {
            proxy.fail_next(*call, fault.clone());
            let findings = check().await;
            assert_eq!(proxy.disarm(), 0, "the check does not send {call:?}");
            let quotes = |found: &Finding| {
                found.outcome != RuleOutcome::Pass && found.detail.contains(words)
            };
            let floods = findings
                .iter()
                .any(|found| found.detail.len() > LONGEST_DETAIL);
            if floods || findings.iter().any(is_proven) || !findings.iter().any(quotes) {
                wrong.push(format!("{call:?} {fault:?}: {findings:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
