//! One of an action's requests: `check`, `run` or `done`.

use reqwest::Method;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};

use super::expectation::Expectation;
use super::server::{Access, header_name};
use super::template::{Escape, Template, Values, look_up};
use crate::question::Question;
use quorate_base::headers::is_secret_header;
use quorate_base::http::BaseUrl;
use quorate_base::settings::{Table, Value};
use quorate_base::url;

const JSON: &str = "application/json";

#[derive(Debug)]
pub(super) struct Request {
    /// Its key in the file.
    pub verb: &'static str,
    pub origin: Origin,
    /// With the query. It is empty, or begins with `/` or `?`.
    path: Template,
    method: Method,
    headers: Vec<(HeaderName, Template)>,
    body: Option<Template>,
    pub expectation: Expectation,
}

/// Where a request goes. No name from a service file is ever a part of it.
#[derive(Debug)]
pub(super) enum Origin {
    Fixed(BaseUrl),
    /// The `url` of the region in this field of the question: `to` or `from`.
    Region(&'static str),
}

impl Request {
    /// # Node file: `action.NAME.check`
    ///
    /// `run` and `done` have the same keys. `url`, `headers`, `body` and the values in `json` may have [placeholders](actions.md#http).
    ///
    /// | key | value | default | meaning |
    /// |---|---|---|---|
    /// | `url` | API URL, also with a query | required | where the request goes |
    /// | `method` | `"GET"`, `"HEAD"`, `"POST"`, `"PUT"`, `"PATCH"`, `"DELETE"` or `"PURGE"` | `"POST"`; for `done`, `"GET"` | its method |
    /// | `headers` | table of strings | with a body, `Content-Type: application/json` | headers without secrets |
    /// | `body` | text | the JSON that a [program](actions.md#programs) gets, with `call` set to `check`, `run` or `done`; none for GET, HEAD and DELETE | its body |
    /// | `status` | list such as `[200, "4xx", "200-204"]` | 2xx except 202 | the statuses that pass |
    /// | `json` | table of JSON pointers | none | expected values: `{ "/role" = "primary", "/ready" = { min = 3, max = 9 } }`. `"/pause" = { not = true }` passes if `pause` has another value or is missing. Its parent object must exist |
    pub fn read(verb: &'static str, table: &Table<'_, '_>, examples: &[Values]) -> Option<Self> {
        let url = table.need("url").and_then(|value| {
            // The paths of many webhooks are secrets.
            value.conceal();
            value.read(|text| split_url(text, examples))
        });
        let usual = if verb == "done" {
            Method::GET
        } else {
            Method::POST
        };
        let method = table
            .get("method")
            .map_or(Some(usual), |value| value.read(parse_method));

        let written = table
            .get("headers")
            .inspect(Value::conceal)
            .and_then(|value| value.table(Table::entries))
            .unwrap_or_default();
        let headers = written
            .iter()
            .filter_map(|(name, value)| header(name, value, examples))
            .collect();
        let content_type = written
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(CONTENT_TYPE.as_str()));
        let content_type = content_type
            .and_then(|(_, value)| value.raw().as_str())
            .unwrap_or(JSON);
        let body = table.get("body").and_then(|value| {
            value.conceal();
            if matches!(method, Some(Method::GET | Method::HEAD)) {
                value.refuse("GET and HEAD send no body", Some("write method = \"POST\""));
            }
            parse_body(&value.text()?, content_type, examples)
                .map_err(|why| value.refuse(why, None))
                .ok()
        });
        let expectation = Expectation::read(table, examples);

        let (origin, path) = url?;
        Some(Self {
            verb,
            origin,
            path,
            method: method?,
            headers,
            body,
            expectation,
        })
    }

    /// The request, and its server for people. Fails if the node file lacks a value of a region.
    pub fn build(
        &self,
        access: &Access,
        question: &Question<'_>,
        values: &Values,
    ) -> Result<(reqwest::RequestBuilder, String), String> {
        self.expectation.check_values(values)?;
        let base = self.origin.base_url(values)?;
        let server = base.split('/').nth(2).unwrap_or_default().to_owned();
        let mut request = access
            .client
            .request(self.method.clone(), base + &self.path.fill(values)?);

        let body = match (&self.body, &self.method) {
            (Some(body), _) => Some(body.fill(values)?),
            (None, &Method::GET | &Method::HEAD | &Method::DELETE) => None,
            (None, _) => Some(question.to_json(self.verb).to_string()),
        };
        let mut headers = HeaderMap::new();
        if let Some(body) = body {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
            request = request.body(body);
        }
        for (name, value) in &self.headers {
            headers.insert(name.clone(), header_value(&value.fill(values)?)?);
        }
        headers.extend(access.secret_headers.clone());
        Ok((request.headers(headers).timeout(question.time_left), server))
    }
}

impl Origin {
    fn base_url(&self, values: &Values) -> Result<String, String> {
        match self {
            Self::Fixed(url) => Ok(url.to_string()),
            Self::Region(side) => look_up(values, &format!("{side}.url")).map(str::to_owned),
        }
    }
}

fn split_url(text: &str, examples: &[Values]) -> Result<(Origin, Template), String> {
    let host_at = if text.starts_with('$') {
        0
    } else {
        text.find("://").map_or(0, |at| at + 3)
    };
    let path_at = text[host_at..]
        .find(['/', '?'])
        .map_or(text.len(), |length| host_at + length);
    let (origin, path) = text.split_at(path_at);
    let origin = match origin {
        "${to.url}" => Origin::Region("to"),
        "${from.url}" => Origin::Region("from"),
        _ if origin.contains('$') => {
            return Err("a placeholder here would let a service file choose the host: begin with ${to.url}/, and give each region a `url`".to_owned());
        }
        _ => Origin::Fixed(
            origin
                .parse::<BaseUrl>()
                .map_err(|error| error.to_string())?,
        ),
    };
    for values in examples {
        origin.base_url(values)?;
    }
    let check = |path: &str| url::parse(&format!("https://localhost{path}")).map(drop);
    Ok((origin, Template::new(path, Escape::Url, examples, check)?))
}

fn parse_method(text: &str) -> Result<Method, String> {
    const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "PURGE"];
    let known = METHODS
        .iter()
        .find(|method| method.eq_ignore_ascii_case(text));
    known
        .and_then(|method| method.parse().ok())
        .ok_or_else(|| format!("the methods are {}", METHODS.join(", ")))
}

fn header(
    name: &str,
    value: &Value<'_, '_>,
    examples: &[Values],
) -> Option<(HeaderName, Template)> {
    value.conceal();
    value.read(|text| {
        let parsed = header_name(name)?;
        // `X-Fencing-Token = "${epoch}"` is no secret.
        if is_secret_header(name, text) && !text.starts_with("${") {
            return Err(format!(
                "this looks like a secret: give the action secrets = {{ {name}_file = \"/path\" }}"
            ));
        }
        let check = |filled: &str| header_value(filled).map(drop);
        Ok((parsed, Template::new(text, Escape::Plain, examples, check)?))
    })
}

fn header_value(text: &str) -> Result<HeaderValue, String> {
    text.parse()
        .map_err(|_| "no header can carry a line break or a control character".to_owned())
}

fn parse_body(text: &str, content_type: &str, examples: &[Values]) -> Result<Template, String> {
    let escape = match content_type.to_ascii_lowercase() {
        kind if kind.contains("json") => Escape::Json,
        kind if kind.contains("x-www-form-urlencoded") => Escape::Url,
        _ => Escape::Plain,
    };
    Template::new(text, escape, examples, |filled| {
        if escape == Escape::Json
            && !filled.is_empty()
            && let Err(error) = serde_json::from_str::<serde_json::Value>(filled)
        {
            return Err(format!(
                "the body is not JSON ({error}): put texts in quotes, as in \"${{to}}\", or set the header Content-Type"
            ));
        }
        Ok(())
    })
}
