//! `quoratectl service forwarding`: prints the configuration with which a web server forwards its visitors.
//!
//! The text has no name and no address. The web server gets those from the nodes, so a changed file needs no edit there.

use std::fs;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde_json::json;

use super::sources;
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::files;
use quorate_client::output::{Screen, some_of};
use quorate_installer::forwarding::{DIRECTORY, PROGRAMS};
use quorate_rules::{RegionName, Service};
use quorate_service_file as service_file;

#[derive(Debug, Clone, Copy, ValueEnum)]
enum WebServer {
    Nginx,
    Haproxy,
}

#[derive(Debug, Args)]
pub struct Arguments {
    /// A service file, or a directory of them
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// `nginx` or `haproxy`
    #[arg(long = "for", value_name = "SERVER", hide_possible_values = true)]
    web_server: WebServer,
    /// The web server's region, if it does not have the public address itself
    #[arg(long)]
    region: Option<RegionName>,
    /// The authorities of the regions' certificates, on the web server
    #[arg(
        long,
        value_name = "FILE",
        default_value = "/etc/ssl/certs/ca-certificates.crt"
    )]
    hop_ca: PathBuf,
    /// Without `cluster apply`: use this directory, and write the Lua programs there
    #[arg(long, value_name = "DIR")]
    directory: Option<PathBuf>,
}

pub fn run(arguments: &Arguments, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    check_services(arguments, screen)?;
    let ca = plain_path("--hop-ca", &arguments.hop_ca)?;
    let directory = match &arguments.directory {
        Some(given) => write_programs(given, screen)?,
        None => DIRECTORY.to_owned(),
    };

    let region = arguments.region.as_ref();
    let (template, region) = match arguments.web_server {
        WebServer::Nginx => (
            include_str!("nginx.conf").replace("{hop}", include_str!("nginx-hop.conf")),
            region.map(|name| format!("\"{name}\"")).unwrap_or_default(),
        ),
        WebServer::Haproxy => (
            include_str!("haproxy.cfg").to_owned(),
            region.map_or_else(|| "-".to_owned(), ToString::to_string),
        ),
    };
    let text = template
        .replace("{directory}", &directory)
        .replace("{ca}", &ca)
        .replace("{region}", &region);
    screen.answer(&json!({ "text": text }), |_| text.clone())
}

/// Refuses files of which no service can be forwarded, and names those that cannot.
fn check_services(arguments: &Arguments, screen: &mut Screen<'_>) -> Result<(), Failure> {
    let (mut able, mut unable) = (vec![], vec![]);
    for source in sources::read(&arguments.files)? {
        let (service, _) = service_file::parse(&source.text).map_err(|problems| {
            Failure::of_problems(Exit::Invalid, &problems.in_file(source.file.clone()))
        })?;
        if can_be_forwarded(&service) {
            able.push(service);
        } else {
            unable.push(service.name.to_string());
        }
    }

    let why = format!(
        "{} cannot be forwarded: that needs A or AAAA records, and mode = \"switch\"",
        some_of(&unable)
    );
    if able.is_empty() {
        return Err(Failure::new(Exit::Invalid, why));
    }
    if !unable.is_empty() {
        screen.warn(why);
    }
    match &arguments.region {
        Some(region) if able.iter().all(|service| service.region(region).is_none()) => Err(usage(
            format!("--region: no service has a region `{region}`"),
        )),
        _ => Ok(()),
    }
}

fn can_be_forwarded(service: &Service) -> bool {
    let mut regions = service.regions.iter();
    !service.observe_only && regions.all(|region| region.addresses().next().is_some())
}

/// A path that means the same in nginx, HAProxy and Lua, without quotation marks.
fn plain_path(option: &str, path: &Path) -> Result<String, Failure> {
    let text = std::path::absolute(path)?.to_string_lossy().into_owned();
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-+".contains(letter);
    if !text.chars().all(is_plain) {
        return Err(usage(format!(
            "{option}: {text} may have only letters, digits and / . _ - +"
        )));
    }
    Ok(text.trim_end_matches('/').to_owned())
}

/// Returns the directory as the configuration names it.
fn write_programs(given: &Path, screen: &mut Screen<'_>) -> Result<String, Failure> {
    let directory = plain_path("--directory", given)?;
    let state = given.join("state");
    fs::create_dir_all(&state).map_err(|error| files::cannot("create", &state, error))?;
    for (name, text) in PROGRAMS {
        let path = given.join(name);
        fs::write(&path, text.replace(DIRECTORY, &directory))
            .map_err(|error| files::cannot("write", &path, error))?;
    }
    screen.progress(&format!(
        "wrote the programs to {directory}: add `nodes`, `token`, `name` and `ca.crt`, and let nginx's workers write in `state`"
    ))?;
    Ok(directory)
}
