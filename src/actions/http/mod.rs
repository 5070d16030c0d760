//! An action that is made of HTTP requests. A check sends `check`. A run asks `done`, sends `run`, and asks `done` until it passes.

mod expectation;
mod request;
mod server;
pub(super) mod template;

use std::collections::BTreeMap;
use std::time::Duration;

use reqwest::RequestBuilder;

use self::request::{Origin, Request};
use self::server::{Access, Region};
use self::template::Values;
use super::question::{EXAMPLE, Question};
use super::redaction::Redaction;
use super::reply::{Ending, Reply, parse_json};
use quorate_base::http::{self, Answer};
use quorate_base::secret::Environment;
use quorate_base::settings::{Table, Value};
use quorate_rules::RegionName;

/// The keys that only an HTTP action has.
pub(super) const KEYS: [&str; 5] = ["check", "run", "done", "region", "ca"];
/// How long one `done` may take. Its server may be what the run starts, and silent until then.
const DONE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct HttpAction {
    /// Each must pass before `check` is sent.
    earlier_checks: Vec<Request>,
    check: Request,
    run: Option<Request>,
    done: Option<Request>,
    access: Access,
    regions: BTreeMap<RegionName, Region>,
}

/// How far the earlier attempts of a run came.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    NotSent,
    Accepted,
}

/// A request with its placeholders filled.
struct Prepared<'a> {
    request: &'a Request,
    builder: RequestBuilder,
    server: String,
    values: Values,
}

impl HttpAction {
    pub fn read(
        table: &Table<'_, '_>,
        environment: Environment<'_>,
        redaction: &mut Redaction,
    ) -> Option<Self> {
        let access = Access::read(table, None, environment, redaction);
        let mut regions = BTreeMap::new();
        let written = table.table("region", Table::entries).unwrap_or_default();
        for (name, value) in &written {
            let region =
                value.table(|table| Region::read(table, access.as_ref(), environment, redaction));
            let name = name
                .parse::<RegionName>()
                .map_err(|error| value.refuse(error.to_string(), None));
            regions.extend(name.ok().zip(region.flatten()));
        }

        // Any region can be either end of a switch, so each must have every value.
        let mut examples: Vec<_> = regions
            .keys()
            .map(|name| example(name.as_str(), &regions))
            .collect();
        if written.is_empty() {
            examples.push(example("NAME", &regions));
        }
        let read = |verb: &'static str, value: &Value<'_, '_>| {
            if !value.raw().is_table() {
                value.conceal();
                value.refuse(
                    "this is not a table",
                    Some(&format!("write {verb} = {{ url = \"https://…\" }}")),
                );
                return None;
            }
            value.table(|table| Request::read(verb, table, &examples))?
        };
        let checks = match table.get("check") {
            Some(list) if list.raw().as_array().is_some_and(|items| !items.is_empty()) => {
                list.items("a list of requests")
            }
            single => single.into_iter().collect(),
        };
        let mut checks: Vec<_> = checks.iter().map(|value| read("check", value)).collect();
        let [run, done] = ["run", "done"].map(|verb| read(verb, &table.get(verb)?));
        if done.is_some() {
            table.need("run");
        }
        Some(Self {
            check: checks.pop()??,
            earlier_checks: checks.into_iter().collect::<Option<_>>()?,
            run,
            done,
            access: access?,
            regions,
        })
    }

    pub async fn ask(&self, question: &Question<'_>, progress: &mut Progress) -> Reply {
        let reply = if question.call.is_run {
            self.run(question, progress).await
        } else {
            self.check(question).await
        };
        reply.unwrap_or_else(|why| Reply::new(Ending::Unknown, why))
    }

    async fn check(&self, question: &Question<'_>) -> Result<Reply, String> {
        // A step's check promises that the run would work, so the node file must have all that the run needs.
        if !matches!(question.call.phase, "gate" | "guard") {
            self.prepare_run(question)?;
        }
        for request in &self.earlier_checks {
            let reply = self.send_check(request, question).await?;
            if reply.ending != Ending::Passed {
                return Ok(reply);
            }
        }
        self.send_check(&self.check, question).await
    }

    async fn send_check(
        &self,
        request: &Request,
        question: &Question<'_>,
    ) -> Result<Reply, String> {
        let (mut reply, status) = self.prepare(request, question)?.send().await?;
        // With these, the server or its gateway says that it has no result. 503 is how a health endpoint says no.
        if matches!(status, Some(202 | 429 | 502 | 504)) {
            reply = Reply::new(Ending::Unknown, reply.text);
        }
        Ok(reply)
    }

    async fn run(&self, question: &Question<'_>, progress: &mut Progress) -> Result<Reply, String> {
        let (run, done) = self.prepare_run(question)?;
        if let Some(done) = done {
            let why_not = match done.send().await {
                Ok((reply, _)) if reply.ending == Ending::Passed => return Ok(reply),
                Ok((reply, _)) => reply.text,
                Err(why) => why,
            };
            if *progress == Progress::Accepted {
                return Ok(Reply::new(Ending::NotYet, why_not));
            }
        }

        let (mut reply, status) = run.send().await?;
        if self.done.is_some() && (reply.ending == Ending::Passed || status == Some(202)) {
            *progress = Progress::Accepted;
            reply.ending = Ending::NotYet;
        } else if matches!(status, Some(202 | 429 | 502..=504)) {
            reply.ending = Ending::NotYet;
        }
        Ok(reply)
    }

    /// `run` and `done`.
    fn prepare_run(
        &self,
        question: &Question<'_>,
    ) -> Result<(Prepared<'_>, Option<Prepared<'_>>), String> {
        let run = self
            .run
            .as_ref()
            .ok_or("the action has no `run`, so it can only be a gate or a guard")?;
        let brief = Question {
            time_left: DONE_TIMEOUT.min(question.call.timeout / 3),
            ..*question
        };
        let done = self.done.as_ref().map(|done| self.prepare(done, &brief));
        Ok((self.prepare(run, question)?, done.transpose()?))
    }

    fn prepare<'a>(
        &self,
        request: &'a Request,
        question: &Question<'_>,
    ) -> Result<Prepared<'a>, String> {
        let values = with_regions(question.to_texts(request.verb), &self.regions);
        let region = match request.origin {
            Origin::Region(side) => self.regions.get(values[side].as_str()),
            Origin::Fixed(_) => None,
        };
        let access = region.map_or(&self.access, |region| &region.access);
        let (builder, server) = request.build(access, question, &values)?;
        Ok(Prepared {
            request,
            builder,
            server,
            values,
        })
    }
}

impl Prepared<'_> {
    /// The reply, and the status if it is not an expected one.
    async fn send(self) -> Result<(Reply, Option<u16>), String> {
        let name = format!("`{}` at {}", self.request.verb, self.server);
        let Answer { status, body, .. } = http::send(&name, self.builder)
            .await
            .map_err(|error| error.to_string())?;
        let body = String::from_utf8_lossy(&body);
        let json = parse_json(&body);
        let detail = json["detail"].as_str();
        let explanation = detail.or(json["message"].as_str());
        let mut text = format!("{name} answered {status}");

        let expectation = &self.request.expectation;
        if !expectation.accepts(status) {
            // Written again, JSON has only the escapes that the redaction knows.
            let whole = if json.is_null() {
                body.to_string()
            } else {
                json.to_string()
            };
            let said = explanation.unwrap_or(&whole);
            if !said.trim().is_empty() {
                text = format!("{text}: {said}");
            }
            return Ok((Reply::new(Ending::Failed, text), Some(status)));
        }
        let reply = match expectation.compare(&json, &self.values) {
            // The rest of a good answer stays out of the log: it may be a whole configuration.
            Ok(()) => Reply::new(Ending::Passed, detail.unwrap_or(&text)),
            Err(why) => {
                let said = explanation.map_or_else(String::new, |words| format!(": {words}"));
                Reply::new(Ending::Failed, format!("{name}: {why}{said}"))
            }
        };
        Ok((reply.with_lag_of(&json), None))
    }
}

/// Adds the values of the two regions that the fields name.
fn with_regions(mut fields: Values, regions: &BTreeMap<RegionName, Region>) -> Values {
    for side in ["from", "to"] {
        if let Some(region) = regions.get(fields[side].as_str()) {
            fields.extend(
                region
                    .values
                    .iter()
                    .map(|(name, value)| (format!("{side}.{name}"), value.clone())),
            );
        }
    }
    fields
}

/// The values of a question that has this region at both ends.
fn example(region: &str, regions: &BTreeMap<RegionName, Region>) -> Values {
    let fields = EXAMPLE
        .into_iter()
        .chain([("from", region), ("to", region)]);
    with_regions(
        fields
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect(),
        regions,
    )
}
