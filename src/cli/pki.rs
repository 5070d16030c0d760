//! `quoratectl pki`: the cluster's certificate authority and its certificates. Only revocations need the cluster.

mod issue;
mod list;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::{Args, Subcommand};

use quorate_base::runtime::unix_time;
use quorate_base::tls::pki::CA_DAYS;
use quorate_base::tls::pki::{self, CaStep, CertificateFiles, Ledger, Renewal, Renewed};
use quorate_base::tls::{Identity, Role, pem};
use quorate_client::access_file;
use quorate_client::connect::{Admin, Kind, Options, Session};
use quorate_client::context::Context;
use quorate_client::failure::{Exit, Failure};
use quorate_client::lease_holders::{Databases, RevocationRisk};
use quorate_client::output::{Screen, printable, table};
use quorate_client::revocations::{self, KeptRevocations};
use quorate_client::terminal::confirm;
use quorate_proto::{rfc3339, v1};
use quorate_rules::{ClusterId, Revocation, millis};

/// From this long before its end, a CA that shortens a certificate is worth a warning.
const CA_NOTICE: Duration = Duration::from_hours(365 * 24);
/// How many entries of the audit log are searched for a name. One answer has no more.
const AUDIT_ENTRIES: u32 = 1_000;

/// The commands.
#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:\n  quoratectl pki init ./pki --cluster prod")]
pub enum Command {
    /// Creates a CA: ca.crt and ca.key. The key gives full access to the cluster, so keep it off the nodes
    #[command(after_help = "Examples:\n  quoratectl pki init ./pki --cluster prod")]
    Init {
        /// The directory; created if necessary
        dir: PathBuf,
        /// The cluster's name, which is part of every marker
        #[arg(long, value_name = "ID")]
        cluster: ClusterId,
        /// How long it is valid
        #[arg(long, default_value_t = CA_DAYS)]
        days: u32,
    },
    /// Issues a certificate to a node, or to a person with the access file for `login`
    #[command(after_help = "Examples:\n  \
        quoratectl pki issue ./pki --node-id 1\n  \
        quoratectl pki issue ./pki --person alice --role operator --days 30\n  \
        quoratectl pki issue ./pki --person deploy --role pipeline --for 1h --out ./job")]
    Issue(issue::Issue),
    /// Lists who has a certificate, with its role, its end and its revocation
    #[command(after_help = "Examples:\n  quoratectl pki list\n  quoratectl pki list ./pki -o json")]
    List {
        /// The directory of the CA [default: that of your context]
        dir: Option<PathBuf>,
    },
    /// Renews every certificate in a directory, or replaces the CA in three steps. Nodes use the new files without a restart
    #[command(after_help = "Examples:\n  \
        quoratectl pki renew ./pki\n  \
        quoratectl pki renew ./pki --replace-ca")]
    Renew {
        /// The directory of the CA, with the certificates that it issued
        dir: PathBuf,
        /// Take the next step of replacing the CA; the answer says what to do before the step after it
        #[arg(long)]
        replace_ca: bool,
        /// How long they are valid [default: 365]; without it, nodes and watchdogs get as long as the CA
        #[arg(long)]
        days: Option<u32>,
    },
    /// Has the cluster refuse all certificates of a person or node at once, also over open connections
    #[command(
        after_help = "A member's certificate is refused once `quoratectl member remove ID` or `replace` removed it.\n\n\
        Examples:\n  quoratectl pki revoke --person bob --reason 'laptop stolen'\n  quoratectl pki revoke --node-id 7"
    )]
    Revoke {
        #[command(flatten)]
        holder: Holder,
        /// Why; the audit log shows it
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
        /// Do not ask, even if a watchdog uses that name
        #[arg(long, short)]
        yes: bool,
    },
    /// Accepts the certificates of a person or node again
    #[command(after_help = "Examples:\n  quoratectl pki reinstate --person bob")]
    Reinstate {
        #[command(flatten)]
        holder: Holder,
    },
    /// Lists whose certificates the cluster refuses
    #[command(after_help = "Examples:\n  quoratectl pki revocations")]
    Revocations,
}

/// Whose certificates.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub struct Holder {
    /// The name of a person, in every role, in upper or lower case
    #[arg(long, value_name = "NAME")]
    person: Option<String>,
    /// The id of a node
    #[arg(long, value_name = "ID")]
    node_id: Option<u64>,
}

impl From<Holder> for v1::Holder {
    fn from(Holder { person, node_id }: Holder) -> Self {
        Self {
            person: person.unwrap_or_default(),
            node_id: node_id.unwrap_or_default(),
        }
    }
}

pub async fn run(
    command: Command,
    connection: Options,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    match command {
        Command::Revoke {
            holder,
            reason,
            yes,
        } => revoke(holder, reason, yes, &connection.session()?, screen).await,
        Command::Reinstate { holder } => reinstate(holder, &connection.session()?, screen).await,
        Command::Revocations => revocations(&connection.session()?, screen).await,
        Command::Renew {
            dir,
            replace_ca,
            days,
        } => {
            // The last step takes the old CA from the directory, and a copy elsewhere may have only that.
            let nodes = known_nodes(&dir, &connection);
            let renewal = if replace_ca {
                pki::renew_ca(&dir, days, CA_DAYS)?
            } else {
                pki::renew(&dir, days)?
            };
            access_file::write_all(&dir, &nodes)?;
            if !replace_ca {
                let wanted = days.map_or(CA_NOTICE, |days| Duration::from_hours(24) * days);
                warn_of_ending_ca(&dir, wanted, screen);
            }
            warn_of_watchdogs(&dir, renewal.ca, screen);
            screen.answer(&renewal, |renewal| describe(&dir, renewal))
        }
        Command::Init { dir, cluster, days } => {
            screen.answer(&pki::init(&dir, &cluster, days)?, describe_files)
        }
        Command::Issue(arguments) => issue::run(arguments, &connection, screen),
        Command::List { dir } => list::run(dir, &connection, screen).await,
    }
}

fn describe_files(CertificateFiles { certificate, key }: &CertificateFiles) -> String {
    format!(
        "certificate {}\nkey         {}\n",
        certificate.display(),
        key.display()
    )
}

/// The caller's context, if it is one of the cluster whose CA is in `dir`.
fn context_of(dir: &Path, connection: &Options) -> Option<Context> {
    let context = connection.context().ok()?;
    is_of_ca(dir, context.ca.as_deref()?).then_some(context)
}

fn is_of_ca(dir: &Path, ca: &Path) -> bool {
    let [own, other] = [&dir.join("ca.crt"), ca].map(|file| pem::read(file).unwrap_or_default());
    pem::share_a_certificate(&own, &other)
}

/// The nodes of the cluster whose CA is in `dir`. An access file must never name those of another cluster.
fn known_nodes(dir: &Path, connection: &Options) -> Vec<String> {
    let given = connection.given();
    let are_given =
        !given.nodes.is_empty() && given.ca.as_deref().is_none_or(|ca| is_of_ca(dir, ca));
    if are_given {
        return given.nodes.clone();
    }
    let of_context = context_of(dir, connection).map(|context| context.nodes);
    of_context
        .filter(|nodes| !nodes.is_empty())
        .unwrap_or_else(|| quorate_installer::node_addresses(dir))
}

async fn revoke(
    holder: Holder,
    reason: String,
    yes: bool,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let holder = v1::Holder::from(holder);
    let risk = if holder.person.is_empty() {
        RevocationRisk::default()
    } else {
        Databases::ask(session)
            .await
            .risk_of_revoking(&holder.person, session)
            .await
    };
    if risk.is_certain {
        risk.warnings
            .iter()
            .for_each(|warning| screen.warn(warning.clone()));
        if !yes {
            confirm(screen, "Revoke it now?", "a watchdog uses that name")?;
        }
    }

    let request = v1::RevokeRequest {
        holder: Some(holder.clone()),
        reason,
    };
    let outcome = session.call(Kind::Write, request, Admin::revoke).await;
    if let Err(failure) = outcome {
        // A cluster that does not answer may be restored next.
        if !matches!(failure.exit, Exit::Unreachable | Exit::OutcomeUnknown) {
            return Err(failure);
        }
        keep(&holder, session)?;
        return Err(failure.hint("run the command again when the cluster answers. The revocation is kept beside the CA, so a restore applies it"));
    }
    for warning in risk.warnings {
        screen.warn(warning);
    }
    let kept = async { keep(&holder, session)?.add_those_of_cluster(session).await };
    kept.await.map_err(|failure| {
        failure.hint("the revocation is in force, but a restore could undo it: correct that, and run the command again")
    })?;

    // The revocation is in force, so a failure of these questions must not fail the command.
    let is_name_known = risk.is_certain || has_certificate(&holder.person, session.ca());
    match doubts(&holder, is_name_known, session).await {
        Ok(doubts) => doubts.into_iter().for_each(|doubt| screen.warn(doubt)),
        Err(_) => screen.warn(
            "the name and the nodes could not be checked: see `quoratectl history audit` and `quoratectl member list`".to_owned(),
        ),
    }
    screen.answer(&holder, |holder| {
        format!(
            "no node accepts a certificate of {} any more\n",
            name(holder)
        )
    })
}

/// Notes a revocation beside the CA. The cluster's own entry, which says who made it, replaces this one.
fn keep(holder: &v1::Holder, session: &Session) -> Result<KeptRevocations, Failure> {
    let mut kept = KeptRevocations::beside(session.ca())?;
    kept.add([Revocation {
        holder: revocations::from_message(holder),
        by: "admin".to_owned(),
        wall: millis(unix_time()),
    }])?;
    Ok(kept)
}

/// Whether the directory of this CA knows a certificate of the person.
fn has_certificate(person: &str, ca: &Path) -> bool {
    let ledger = std::path::absolute(ca)
        .ok()
        .and_then(|ca| Ledger::load(ca.parent()?).ok());
    ledger.is_some_and(|ledger| {
        let mut owners = ledger.certificates().map(|issued| &issued.identity);
        owners.any(|owner| matches!(owner, Identity::Person { name, .. } if name.eq_ignore_ascii_case(person)))
    })
}

/// Why the person or node that was meant may still have access.
async fn doubts(
    holder: &v1::Holder,
    is_name_known: bool,
    session: &Session,
) -> Result<Vec<String>, Failure> {
    let mut doubts = vec![];

    // The cluster does not know which certificates exist, only who has changed something.
    if !holder.person.is_empty() && !is_name_known {
        let request = v1::ListAuditLogRequest {
            limit: AUDIT_ENTRIES,
            ..Default::default()
        };
        let audit = session
            .call(Kind::Read, request, Admin::list_audit_log)
            .await?;
        let people: BTreeSet<_> = audit
            .entries
            .iter()
            .filter(|entry| entry.role.parse::<Role>().is_ok())
            .map(|entry| entry.by.as_str())
            .collect();
        if !people
            .iter()
            .any(|known| known.eq_ignore_ascii_case(&holder.person))
        {
            doubts.push(format!(
                "nobody called {} has changed anything: the audit log knows {}. If the name is mistyped, the person STILL HAS ACCESS: \
                 compare it with `quoratectl pki list`",
                holder.person,
                Vec::from_iter(people).join(", ")
            ));
        }
    }

    let request = v1::ListMembersRequest {};
    let answer = session
        .call(Kind::Read, request, Admin::list_members)
        .await?;
    for member in answer.members {
        if member.health() != v1::MemberHealth::Ok {
            doubts.push(format!(
                "node {} is {}: until it has caught up, it may still let these certificates read",
                member.id,
                member.health()
            ));
        }
    }
    Ok(doubts)
}

async fn reinstate(
    holder: Holder,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Exit, Failure> {
    let holder = v1::Holder::from(holder);
    let request = v1::ListRevocationsRequest::default();
    let before = session
        .call(Kind::Read, request, Admin::list_revocations)
        .await?;
    let mut revoked = before
        .revocations
        .iter()
        .filter_map(|it| it.holder.as_ref());
    let was_revoked = revoked.any(|other| name(other).eq_ignore_ascii_case(&name(&holder)));

    let request = v1::ReinstateRequest {
        holder: Some(holder.clone()),
    };
    session.call(Kind::Write, request, Admin::reinstate).await?;
    KeptRevocations::beside(session.ca())?.remove(&revocations::from_message(&holder))?;
    if !was_revoked {
        screen.warn(format!(
            "{} was not revoked, so nothing has changed: see `quoratectl pki revocations`",
            name(&holder)
        ));
    }
    screen.answer(&holder, |holder| {
        format!("the certificates of {} are accepted again\n", name(holder))
    })
}

async fn revocations(session: &Session, screen: &mut Screen<'_>) -> Result<Exit, Failure> {
    let request = v1::ListRevocationsRequest {
        consistency: session.consistency(),
    };
    let answer = session
        .call(Kind::Read, request, Admin::list_revocations)
        .await?;
    screen.answer(&answer, |answer| {
        if answer.revocations.is_empty() {
            return "no certificates are revoked\n".to_owned();
        }
        let row = |revocation: &v1::Revocation| {
            let holder = revocation.holder.clone().unwrap_or_default();
            [
                name(&holder),
                revocation.at.as_ref().and_then(rfc3339).unwrap_or_default(),
                printable(&revocation.by),
            ]
        };
        table(
            ["CERTIFICATES OF", "REVOKED AT", "BY"],
            answer.revocations.iter().map(row),
        )
    })
}

fn name(holder: &v1::Holder) -> String {
    if holder.node_id > 0 {
        format!("node {}", holder.node_id)
    } else {
        printable(&holder.person)
    }
}

/// No certificate outlives its CA. So near that end, a renewal gains nothing.
fn warn_of_ending_ca(dir: &Path, wanted: Duration, screen: &mut Screen<'_>) {
    if let Ok(ends) = pki::ca_expiry(dir)
        && ends < SystemTime::now() + wanted.min(CA_NOTICE)
    {
        screen.warn(format!(
            "the CA ends at {}, and every certificate with it. Then nobody gets a lease, so jobs and the writes of databases stop: \
             replace the CA with `quoratectl pki renew {} --replace-ca`",
            humantime::format_rfc3339_seconds(ends),
            dir.display()
        ));
    }
}

/// Nothing stops before the files are copied, so this comes in time.
fn warn_of_watchdogs(dir: &Path, step: Option<CaStep>, screen: &mut Screen<'_>) {
    let entries = Ledger::load(dir).map(|ledger| ledger.entries);
    let names: BTreeSet<_> = entries
        .unwrap_or_default()
        .into_iter()
        .filter(|entry| !entry.issued.is_expired())
        .filter_map(|entry| match entry.issued.identity {
            Identity::Person {
                role: Role::Watchdog,
                name,
                ..
            } => Some(name),
            _ => None,
        })
        .collect();
    if names.is_empty() {
        return;
    }

    let needed = match step {
        None => "their new certificates and keys before the old ones expire",
        Some(CaStep::Added) => "the new ca.crt before any node gets the files of step 2",
        Some(CaStep::Used) => {
            "their new certificates and keys before any node gets the ca.crt of step 3"
        }
        Some(CaStep::Completed) => {
            "the certificates and keys of step 2 before any node gets this ca.crt"
        }
    };
    let names = Vec::from_iter(names).join(", ");
    screen.warn(format!("the watchdogs ({names}) need {needed}. Otherwise they get no lease, and their writes or jobs stop"));
}

/// What was renewed, and what to do now.
fn describe(dir: &Path, Renewal { ca, certificates }: &Renewal) -> String {
    let dir = dir.display();
    let mut text = match ca {
        None => String::new(),
        Some(CaStep::Added) => {
            "step 1 of 3: ca.crt contains a new CA beside the current one\n".to_owned()
        }
        Some(CaStep::Used) => {
            "step 2 of 3: the new CA has issued all certificates again\n".to_owned()
        }
        Some(CaStep::Completed) => "step 3 of 3: ca.crt contains only the new CA\n".to_owned(),
    };
    let row = |renewed: &Renewed| {
        let name = |path: &Path| {
            path.file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned()
        };
        [
            renewed.owner.clone(),
            name(&renewed.certificate),
            name(&renewed.key),
            renewed.expires.clone(),
        ]
    };
    if !certificates.is_empty() {
        text += &table(
            ["OWNER", "CERTIFICATE", "KEY", "VALID UNTIL"],
            certificates.iter().map(row),
        );
    }
    text += match ca {
        None | Some(CaStep::Used) => {
            "\nnext: give each node its new certificate and key, and each person the new ROLE-NAME.access"
        }
        Some(CaStep::Added | CaStep::Completed) => {
            "\nnext: give ca.crt to every node, and each person the new ROLE-NAME.access"
        }
    };
    text += "; run `systemctl reload quorated` on each node\n";
    text += "watchdogs and `lease run` need these files too, or their writes and jobs stop\n";
    text += "with a cluster file, `quoratectl cluster apply` copies them to its machines\n";
    if !certificates.is_empty() {
        text += &format!(
            "`quoratectl pki list {dir}` also shows the certificates that were not renewed\n"
        );
    }
    if matches!(ca, Some(CaStep::Added | CaStep::Used)) {
        text += &format!("when all of them have it: quoratectl pki renew {dir} --replace-ca\n");
    }
    text
}

/// The cluster of the CA in `dir`, from the name that `pki::init` gave it.
pub(super) fn cluster_of(dir: &Path) -> Result<ClusterId, Failure> {
    let path = dir.join("ca.crt");
    let wrong = |why: &str| Failure::new(Exit::Usage, format!("{}: {why}", path.display()));
    let text = pem::read(&path).map_err(|error| {
        wrong(&error.to_string()).hint("create a CA first: `quoratectl pki init DIR --cluster ID`")
    })?;
    let (_, pem) = x509_parser::pem::parse_x509_pem(text.as_bytes())
        .map_err(|_| wrong("no certificate in it (PEM)"))?;
    let certificate = pem
        .parse_x509()
        .map_err(|error| wrong(&error.to_string()))?;
    let name = certificate
        .subject()
        .iter_common_name()
        .next()
        .and_then(|name| name.as_str().ok())
        .unwrap_or_default();
    let cluster = name
        .strip_prefix("quorate ")
        .and_then(|name| name.strip_suffix(" CA"));
    cluster
        .and_then(|name| name.parse().ok())
        .ok_or_else(|| wrong("not the CA of a Quorate cluster"))
}
