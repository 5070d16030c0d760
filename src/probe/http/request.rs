//! What an HTTP probe sends, and where a redirect leads.

use bytes::Bytes;
use http::{HeaderValue, Method, Request, Uri, header};

use crate::answer::{Failure, quote};
use crate::forwarding::STAYS;
use crate::proxy::ProxyRoute;
use crate::route::Route;
use quorate_rules::HttpCheck;

/// One request of a probe.
pub struct Step {
    pub method: Method,
    pub path: String,
    /// How many were followed so far.
    pub redirects: u8,
}

impl Step {
    pub fn first(check: &HttpCheck) -> Result<Self, Failure> {
        let method = Method::from_bytes(check.method.as_bytes());
        Ok(Self {
            method: method.map_err(|error| Failure::Unsendable(error.to_string()))?,
            path: check.path.clone(),
            redirects: 0,
        })
    }
}

/// The request for the endpoint, or for a `proxy` that forwards it without a tunnel.
pub fn build(
    check: &HttpCheck,
    step: &Step,
    route: &Route,
    proxy: Option<&ProxyRoute>,
) -> Result<Request<Bytes>, Failure> {
    let mut request = Request::builder().method(step.method.clone());
    request = if check.is_http2 || proxy.is_some() {
        request.uri(format!(
            "{}://{}{}",
            scheme(check),
            authority(check),
            step.path
        ))
    } else {
        request.uri(&step.path)
    };
    if !check.is_http2 {
        request = request
            .header(header::HOST, authority(check))
            .header(header::CONNECTION, HeaderValue::from_static("close"));
    }
    request = request
        .header(
            header::USER_AGENT,
            HeaderValue::from_static(concat!("quorate/", env!("CARGO_PKG_VERSION"))),
        )
        .header(header::ACCEPT, HeaderValue::from_static("*/*"))
        .header(STAYS, HeaderValue::from_static("probe"))
        // A cache that answers for a dead region hides the outage.
        .header(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    if let Some(value) = proxy.and_then(|proxy| proxy.authorization.as_ref()) {
        request = request.header(header::PROXY_AUTHORIZATION, value);
    }

    let mut body = Bytes::new();
    if step.method == Method::POST {
        let text = check.request_body.clone().unwrap_or_default();
        let is_json = text.trim_start().starts_with(['{', '[']);
        let content_type = if is_json {
            "application/json"
        } else {
            "application/x-www-form-urlencoded"
        };
        request = request
            .header(header::CONTENT_TYPE, content_type)
            .header(header::CONTENT_LENGTH, text.len());
        body = text.into();
    }

    let mut request = request
        .body(body)
        .map_err(|error| Failure::Unsendable(error.to_string()))?;
    // These replace the usual ones.
    request
        .headers_mut()
        .extend(route.headers(&check.access, step.redirects == 0)?);
    Ok(request)
}

fn scheme(check: &HttpCheck) -> &'static str {
    if check.tls.is_some() { "https" } else { "http" }
}

/// The Host header: the configured one, else the target.
fn authority(check: &HttpCheck) -> String {
    check.host.clone().unwrap_or_else(|| check.address())
}

/// The path of a redirect within the same scheme, host and port (RFC 9110 §10.2.2, RFC 3986 §5.2). Others are refused.
pub fn redirected(check: &HttpCheck, path: &str, location: &str) -> Result<String, Failure> {
    let reference = location.split('#').next().unwrap_or_default();
    let scheme = scheme(check);
    let absolute = if reference.starts_with("//") {
        format!("{scheme}:{reference}")
    } else if reference.contains("://") {
        reference.to_owned()
    } else if reference.starts_with('/') {
        return Ok(reference.to_owned());
    } else {
        let base = path.split('?').next().unwrap_or_default();
        let directory = base.rfind('/').map_or("/", |slash| &base[..=slash]);
        return Ok(format!("{directory}{reference}"));
    };
    let invalid = || Failure::RedirectAway("an invalid address".to_owned());
    let uri: Uri = absolute.parse().map_err(|_| invalid())?;
    let host = uri.host().ok_or_else(invalid)?;
    let here: Uri = format!("{scheme}://{}/", authority(check))
        .parse()
        .map_err(|_| invalid())?;
    let port = |uri: &Uri| uri.port_u16().unwrap_or_else(|| check.default_port());
    let is_same = uri.scheme_str() == Some(scheme)
        && here
            .host()
            .is_some_and(|here| here.eq_ignore_ascii_case(host))
        && port(&uri) == port(&here);
    if !is_same {
        // Without path and query, which may contain a token.
        return Err(Failure::RedirectAway(quote(&format!(
            "{}://{host}",
            uri.scheme_str().unwrap_or(scheme)
        ))));
    }
    Ok(uri
        .path_and_query()
        .map_or("/".to_owned(), ToString::to_string))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_rules::Check;
    use quorate_service_file as service_file;

    #[test]
    fn the_host_header_has_no_default_port() {
        for (url, expected) in [
            ("http://example.com/", "example.com"),
            ("http://example.com:443/", "example.com:443"),
            ("https://example.com:443/", "example.com"),
            ("http://[2001:db8::1]/", "[2001:db8::1]"),
            ("https://[2001:db8::1]:8443/", "[2001:db8::1]:8443"),
        ] {
            let region = |name, value| {
                format!(
                    "[[region]]\nname = '{name}'\nvalues = {{ A = ['{value}'] }}\nprobe = {{ http = '{url}{name}' }}\n"
                )
            };
            let record = "[[record]]\nprovider = 'main'\nzone = 'example.com'\nname = 'app'\ntype = 'A'\nttl = 60\n";
            let file = format!(
                "name = 'app'\n{record}{}{}",
                region("eu", "192.0.2.1"),
                region("us", "192.0.2.2")
            );
            let (service, _) = service_file::parse(&file).unwrap();
            let Check::Http(check) = &*service.regions[0].probes[0].check else {
                panic!("{url} is not HTTP")
            };
            assert_eq!(authority(check), expected);
        }
    }
}
