//! `quoratectl login`: makes an access file this computer's context.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Serialize;
use toml::Value;

use quorate_base::problem;
use quorate_base::settings::Document;
use quorate_base::tls::pki::{self, Issued, Pair};
use quorate_base::tls::{Identity, Role, pem};
use quorate_client::access_file::AccessFile;
use quorate_client::connect::{Admin, Kind, Options, Session};
use quorate_client::context::{self, Context};
use quorate_client::failure::{Exit, Failure, usage};
use quorate_client::files::{self, cannot, read_text};
use quorate_client::output::Screen;
use quorate_client::own_certificate::{end_of, how_to_ask};
use quorate_proto::v1;
use quorate_rules::ClusterId;

#[derive(Debug, Args)]
#[command(
    after_help = "It writes the context file, and the key beside it. --node replaces the file's list of nodes.\n\n\
    Examples:\n  quoratectl login operator-bob.access\n  quoratectl login operator-bob.access --config staging.toml"
)]
pub struct Arguments {
    /// The access file from `pki issue`, or - for stdin
    file: PathBuf,
}

#[derive(Serialize)]
struct LoggedIn<'a> {
    cluster: &'a ClusterId,
    person: &'a str,
    role: Role,
    expires: String,
    nodes: &'a [String],
    context: &'a Path,
}

pub async fn run(
    arguments: Arguments,
    connection: &Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let context_file = connection.required_file()?;
    let context_file = std::path::absolute(context_file)?;
    let (mut access, issued) = AccessFile::load(&arguments.file)?;
    let Identity::Person {
        cluster,
        role,
        name,
    } = &issued.identity
    else {
        return Err(Failure::new(
            Exit::Invalid,
            "this is the certificate of a node",
        ));
    };
    if issued.is_expired() {
        return Err(
            Failure::new(Exit::Forbidden, end_of(&issued)).hint(how_to_ask(&issued.identity))
        );
    }
    let given = connection.given();
    if !given.nodes.is_empty() {
        access.nodes = given.nodes.clone();
    }
    if access.nodes.is_empty() {
        return Err(
            usage("this access file names no node").hint("add --node HOST:PORT for each node")
        );
    }
    let earlier = replaceable_context(&context_file, &access, cluster)?;
    try_out(&access, &issued, given, screen).await?;

    // Each context file has its own directory, because two clusters can have one name.
    let directory = context_file.with_added_extension("keys");
    let context = unpack(&access, &issued, &directory)?;
    keep_revocations(earlier.as_ref(), &directory)?;
    write_context(&context_file, &context)?;

    if given.ca.is_some() || given.cert.is_some() || given.key.is_some() {
        screen.warn(
            "QUORATE_CA, QUORATE_CERT and QUORATE_KEY override this login: unset them".to_owned(),
        );
    }
    protect_source(&arguments.file, screen);
    let logged_in = LoggedIn {
        cluster,
        person: name,
        role: *role,
        expires: humantime::format_rfc3339_seconds(issued.expires).to_string(),
        nodes: &access.nodes,
        context: &context_file,
    };
    screen.answer(&logged_in, |logged_in| {
        format!(
            "you are {name} ({role}) at cluster {cluster} until {}\nwrote {}, so the access file is no longer needed\n",
            logged_in.expires,
            context_file.display()
        )
    })
}

/// The context that the login replaces. Refuses one whose loss would lock somebody out.
fn replaceable_context(
    file: &Path,
    access: &AccessFile,
    cluster: &ClusterId,
) -> Result<Option<Context>, Failure> {
    if !file.exists() {
        return Ok(None);
    }
    let refuse = |what: &str| {
        let why = format!("{} is {what}, and was not changed", file.display());
        Failure::new(Exit::Refused, why)
            .hint("give this login a file of its own with --config FILE, or QUORATE_CONFIG")
    };
    let earlier = Context::load(file)?;
    if matches!(context::parse(&read_text(file)?), Ok(None)) {
        return Err(refuse("the file of a node"));
    }
    let Some(ca) = &earlier.ca else {
        return Ok(Some(earlier));
    };
    if ca.with_file_name("ca.key").exists() {
        return Err(refuse("the context that has the CA's key"));
    }

    // A cluster gets a new CA, or new machines, but hardly both between two logins.
    let shares_ca = pem::read(ca).is_ok_and(|ca| pem::share_a_certificate(&ca, &access.ca));
    let shares_node = earlier.nodes.iter().any(|node| access.nodes.contains(node));
    let own = earlier
        .cert
        .as_deref()
        .and_then(|file| Issued::load(file).ok());
    let has_same_name = own.is_none_or(|own| own.identity.cluster() == cluster);
    if shares_ca || shares_node && has_same_name {
        Ok(Some(earlier))
    } else {
        Err(refuse("the context of another cluster"))
    }
}

/// A certificate that the cluster refuses must not replace one that works. A cluster that is down refuses none.
async fn try_out(
    access: &AccessFile,
    issued: &Issued,
    given: &Context,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let directory = tempfile::tempdir()?;
    let session = Session::new(Context {
        timeout: given.timeout,
        ..unpack(access, issued, directory.path())?
    })?;
    let answer = session
        .call(Kind::Read, v1::ListMembersRequest {}, Admin::list_members)
        .await;
    match answer {
        Ok(_) => {}
        Err(mut failure) if failure.exit == Exit::Forbidden => {
            failure.message = format!("nothing was changed: {}", failure.message);
            return Err(failure.hint("ask the person with the CA's key for a new access file: `quoratectl pki list` shows them why"));
        }
        Err(failure) => screen.warn(format!(
            "the access could not be tested at {}: {}",
            access.nodes.join(", "),
            failure.message
        )),
    }
    Ok(())
}

fn unpack(access: &AccessFile, issued: &Issued, directory: &Path) -> Result<Context, Failure> {
    let created = DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory);
    created.map_err(|error| cannot("create", directory, error))?;
    let stem = pki::stem(&issued.identity);
    let [ca, cert, key] = [
        "ca.crt".to_owned(),
        format!("{stem}.crt"),
        format!("{stem}.key"),
    ]
    .map(|name| directory.join(name));

    // Jobs on one runner may log in side by side.
    let lock = fs::File::open(directory).and_then(|lock| lock.lock().map(|()| lock));
    let _lock = lock.map_err(|error| cannot("lock", directory, error))?;
    let pair = Pair {
        certificate: access.certificate.clone(),
        key: access.key.clone().into(),
    };
    pair.save(&cert, &key)?;
    files::replace(&ca, &access.ca)?;
    Ok(Context {
        nodes: access.nodes.clone(),
        ca: Some(ca),
        cert: Some(cert),
        key: Some(key),
        ..Context::default()
    })
}

/// The revocations that this computer keeps lie beside the CA's certificate, which moves.
fn keep_revocations(earlier: Option<&Context>, directory: &Path) -> Result<(), Failure> {
    let old = earlier.and_then(|context| Some(context.ca.as_ref()?.with_extension("revoked")));
    let new = directory.join("ca.revoked");
    match old {
        Some(old) if old.exists() && !new.exists() => files::replace(&new, &read_text(&old)?),
        _ => Ok(()),
    }
}

/// The file's other keys and its comments stay.
fn write_context(file: &Path, context: &Context) -> Result<(), Failure> {
    let relative = |path: &Option<PathBuf>| {
        let path = path.as_deref().unwrap_or(file);
        let within = path.strip_prefix(file.with_file_name("")).unwrap_or(path);
        Value::from(within.display().to_string())
    };
    let values = [
        ("nodes", Value::from(context.nodes.clone())),
        ("ca", relative(&context.ca)),
        ("cert", relative(&context.cert)),
        ("key", relative(&context.key)),
    ];
    let earlier = if file.exists() {
        read_text(file)?
    } else {
        String::new()
    };
    let document = Document::parse(&earlier, Some("key"))
        .map_err(|_| cannot("read", file, "it is not TOML"))?;

    let mut text = String::new();
    for (key, value) in values.iter().filter(|(key, _)| !document.has(key)) {
        text += &format!("{key} = {value}\n");
    }
    text += &document.with_values(
        &values.map(|(key, value)| (problem::Path::default().key(key), value.to_string())),
    );
    files::replace(file, &text)
}

/// People save an attachment where they work.
fn protect_source(file: &Path, screen: &mut Screen<'_>) {
    if let Ok(file) = file.canonicalize()
        && file.is_file()
        && quorate_base::git::is_in_repository(&file)
        && let Err(error) = quorate_base::git::ignore_file(&file)
    {
        screen.warn(format!(
            "delete {} before `git add` takes it: {error}",
            file.display()
        ));
    }
}
