//! Finds the URL at which an application says that it is healthy, or says why it has none that would show an outage.

use futures::future::try_join_all;

use crate::local_probes::LocalProbes;
use quorate_base::url::{self, Url};
use quorate_client::failure::{Exit, Failure, usage};
use quorate_probe::{Reach, Visit};
use quorate_proto::errors::Violation;
use quorate_rules::{DomainName, Probe};
use quorate_service_file::starter::{LARAVEL_TIMEOUT, host_for};
use quorate_setup_checks::probes::{is_fallback_page, visit_missing_path};

/// Where applications say that they are healthy, the most telling first. Laravel has `/up`.
const USUAL_PATHS: [&str; 4] = ["/health", "/up", "/healthz", "/"];
const GIVE_URL: &str = "give --probe the whole URL at which your application answers; the file is then written even if that fails";

/// What `--probe` says.
pub(super) enum Given {
    Nothing,
    Path(String),
    Url(Url),
}

impl Given {
    pub(super) fn parse(text: Option<&str>, name: &DomainName) -> Result<Self, Failure> {
        Ok(match text {
            None => Self::Nothing,
            Some(path) if path.starts_with('/') => {
                url_of("https", name, path)?;
                Self::Path(path.to_owned())
            }
            Some(url) => Self::Url(parse_url(url, name)?),
        })
    }
}

fn parse_url(text: &str, name: &DomainName) -> Result<Url, Failure> {
    url::parse(text).map_err(|why| {
        usage(format!("--probe: {why}"))
            .hint(format!("write /health or https://{name}:8443/health"))
    })
}

fn url_of(scheme: &str, name: &DomainName, path: &str) -> Result<Url, Failure> {
    let host = host_for(name);
    parse_url(&format!("{scheme}://{host}{path}"), name)
}

/// One path at the primary region.
struct Asked {
    url: Url,
    probe: Probe,
    visit: Visit,
    /// That of a path that cannot exist.
    control: Option<Visit>,
}

impl Asked {
    /// Whether it gets the web page that any path gets.
    fn is_fallback(&self) -> bool {
        let control = self.control.as_ref();
        control.is_some_and(|control| is_fallback_page(&self.probe, &self.visit, control))
    }

    /// Some applications answer an unknown path with a redirect, or ask for a login.
    fn is_missing(&self) -> bool {
        let of_control = self.control.as_ref().and_then(|it| it.wrong_status);
        let status = self.visit.wrong_status;
        self.is_fallback()
            || status.is_some_and(|it| [404, 410].contains(&it) || it < 500 && status == of_control)
    }

    fn violation(&self) -> Violation {
        Violation {
            field: self.probe.check.to_string(),
            description: self.visit.failure.clone(),
        }
    }
}

/// `probe_of` gives the probe of the primary region for a URL.
pub(super) async fn find(
    probes: &LocalProbes,
    name: &DomainName,
    given: &Given,
    probe_of: impl Fn(&Url) -> Result<Probe, Failure>,
) -> Result<Url, Failure> {
    let paths = match given {
        Given::Url(url) => return Ok(url.clone()),
        Given::Path(path) => vec![path.as_str()],
        Given::Nothing => USUAL_PATHS.to_vec(),
    };
    let ask =
        async |scheme: &str, path: &str| ask(probes, url_of(scheme, name, path)?, &probe_of).await;
    let ask_all = |scheme| try_join_all(paths.iter().map(move |path| Box::pin(ask(scheme, path))));

    // Visitors use HTTPS if it is there.
    let mut all = ask_all("https").await?;
    match all[0].visit.reach {
        Reach::NotSent | Reach::NoConnection => all = ask_all("http").await?,
        Reach::NoTls => {
            let hint = format!(
                "for a private authority, give --probe https://{name}/PATH, and add `ca` to each probe in the file; \
                 if visitors use plain HTTP, give --probe http://{name}/PATH"
            );
            return Err(refusal(
                "port 443 of the primary region has no certificate that this machine accepts",
                &all[..1],
                &hint,
            ));
        }
        Reach::WrongAnswer | Reach::Passed => {}
    }
    choose(&all, matches!(given, Given::Path(_)))
}

/// As [`find`], at the port of `model`.
pub(super) async fn find_beside(
    probes: &LocalProbes,
    model: &Url,
    probe_of: impl Fn(&Url) -> Result<Probe, Failure>,
) -> Result<Url, Failure> {
    let asked = USUAL_PATHS.map(|path| {
        let url = Url {
            path: path.to_owned(),
            ..model.clone()
        };
        Box::pin(ask(probes, url, &probe_of))
    });
    choose(&try_join_all(asked).await?, false)
}

async fn ask(
    probes: &LocalProbes,
    url: Url,
    probe_of: &dyn Fn(&Url) -> Result<Probe, Failure>,
) -> Result<Asked, Failure> {
    let probe = Probe {
        timeout: LARAVEL_TIMEOUT,
        ..probe_of(&url)?
    };
    let client = probes.client();
    let (visit, control) = tokio::join!(client.visit(&probe), visit_missing_path(client, &probe));
    Ok(Asked {
        url,
        probe,
        visit,
        control,
    })
}

/// The first path that exists. A later one would stay green while the first fails.
fn choose(all: &[Asked], is_given: bool) -> Result<Url, Failure> {
    let first = all.iter().find(|it| is_given || !it.is_missing());
    let has_fallback = !is_given && all.iter().any(Asked::is_fallback);
    match first {
        Some(it) if it.url.path == "/" && has_fallback => Err(refusal(
            "the primary region answers every path with the same page, which shows no outage of the application",
            &[],
            "give --probe a path that the application itself answers, such as /api/health, or / for a static site",
        )),
        Some(it) if it.visit.reach == Reach::Passed => Ok(it.url.clone()),
        Some(it)
            if it.visit.reach == Reach::WrongAnswer && it.url.path != "/" && !it.is_missing() =>
        {
            Err(refusal(
                "the health check of the primary region fails",
                std::slice::from_ref(it),
                &format!("repair that first, or {GIVE_URL}"),
            ))
        }
        _ => Err(refusal(
            "no probe passes at the primary region",
            all,
            GIVE_URL,
        )),
    }
}

fn refusal(why: &str, failed: &[Asked], hint: &str) -> Failure {
    let mut failure = Failure::new(Exit::Refused, format!("{why}, so nothing was written"));
    failure.more.violations = failed.iter().map(Asked::violation).collect();
    failure.hint(hint)
}
