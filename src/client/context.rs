//! Which cluster to ask, and as whom: the options, the environment and the context file.

use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ValueEnum};

use super::access_file;
use super::failure::{Exit, Failure, usage};
use super::files::{expand_home, read_text};
use quorate_base::settings::diagnostic::Problems;
use quorate_base::settings::{Document, Table};
use quorate_config::{self as config, ConfigError};

/// How old an answer may be.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Consistency {
    /// Not older than the question: needs a leader and a quorum
    #[default]
    Linearizable,
    /// What the node that answers has applied, with its age
    Stale,
}

/// The options, and the keys of the context file. Relative paths there are relative to the file.
#[derive(Debug, Default, Clone, Args)]
pub struct Context {
    /// A node to ask; may be given more than once, and the first that answers is used
    #[arg(
        long = "node",
        value_name = "HOST:PORT",
        env = "QUORATE_NODES",
        value_delimiter = ',',
        global = true
    )]
    pub nodes: Vec<String>,
    /// The cluster's CA certificate (PEM)
    #[arg(long, value_name = "FILE", env = "QUORATE_CA", global = true)]
    pub ca: Option<PathBuf>,
    /// Your certificate (PEM)
    #[arg(long, value_name = "FILE", env = "QUORATE_CERT", global = true)]
    pub cert: Option<PathBuf>,
    /// Your private key (PEM)
    #[arg(
        long,
        value_name = "FILE",
        env = "QUORATE_KEY",
        hide_env_values = true,
        global = true
    )]
    pub key: Option<PathBuf>,
    /// How long one node may take to answer [default: 10s]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, global = true)]
    pub timeout: Option<Duration>,
    /// `linearizable` reads the newest state, `stale` what one node knows [default: linearizable]
    #[arg(
        long,
        value_name = "HOW",
        value_enum,
        hide_possible_values = true,
        global = true
    )]
    pub consistency: Option<Consistency>,
}

/// Where the context file is, unless `--config` says otherwise.
pub fn default_file() -> Option<PathBuf> {
    let base = env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
    let base = base.or_else(|| env::var_os("HOME").map(|home| Path::new(&home).join(".config")))?;
    Some(base.join("quorate/config.toml"))
}

/// Reads the text of a context file. `None` if it is a node's file instead.
pub fn parse(text: &str) -> Result<Option<Context>, Problems> {
    let document = Document::parse(text, Some("key"))?;
    if document
        .root()
        .get("node")
        .is_some_and(|node| node.get_ref().is_table())
    {
        return Ok(None);
    }
    let context = document.read(keys);
    document.finish(Some(Some(context)))
}

/// # Context file: The `top` table
///
/// Options override the environment, which overrides the file. If they give all required values, you need no file.
/// Paths are relative to the file. Unknown keys are errors.
///
/// | key | value | default | meaning | option | environment |
/// |---|---|---|---|---|---|
/// | `nodes` | list of `HOST:PORT` | required | tried in turn until one answers | `--node`, once for each | `QUORATE_NODES`, with commas |
/// | `ca` | path | required | the cluster's CA certificate (PEM) | `--ca` | `QUORATE_CA` |
/// | `cert` | path | required | your certificate (PEM), which has your [name and role](security.md#give-a-colleague-access) | `--cert` | `QUORATE_CERT` |
/// | `key` | path | required | its private key (PEM) | `--key` | `QUORATE_KEY` |
/// | `timeout` | duration | `"10s"` | the wait for one node's answer, plus up to 3 s to connect. Above 10 s, a change also waits that long for a leader | `--timeout` | |
/// | `consistency` | `"linearizable"` or `"stale"` | `"linearizable"` | `"linearizable"` reads the newest state, and needs a leader and a quorum. `"stale"` reads what one node knows | `--consistency` | |
fn keys(file: &Table<'_, '_>) -> Context {
    let consistency = |text: &str| {
        Consistency::from_str(text, true)
            .map_err(|_| "write \"linearizable\" or \"stale\"".to_owned())
    };
    Context {
        nodes: file.texts("nodes"),
        ca: file.trimmed("ca").map(PathBuf::from),
        cert: file.trimmed("cert").map(PathBuf::from),
        key: file.trimmed("key").map(PathBuf::from),
        timeout: file.duration("timeout"),
        consistency: file
            .get("consistency")
            .and_then(|value| value.read(consistency)),
    }
}

impl Context {
    /// Reads a context file, or the file of a node.
    pub fn load(path: &Path) -> Result<Self, Failure> {
        let wrong = |problems: Problems| {
            Failure::of_problems(Exit::Usage, &problems.in_file(path.display().to_string()))
        };
        let text = read_text(path)?;
        // The parser's error would quote the key.
        if access_file::is_one(&text) {
            let why = format!("{} is an access file, not a context file", path.display());
            return Err(usage(why).hint("run `quoratectl login FILE` with it, once"));
        }
        let Some(mut context) = parse(&text).map_err(wrong)? else {
            return Self::of_node(path).map_err(|error| match error {
                ConfigError::Wrong(problems) => wrong(problems),
                ConfigError::Unreadable { .. } => usage(error.to_string()),
            });
        };
        let here = path.parent().unwrap_or(Path::new("."));
        for file in [&mut context.ca, &mut context.cert, &mut context.key]
            .into_iter()
            .flatten()
        {
            *file = here.join(expand_home(file));
        }
        Ok(context)
    }

    /// How a node reaches itself. Its own certificate may read.
    fn of_node(path: &Path) -> Result<Self, ConfigError> {
        let (node, tls) = config::load_node(path)?;
        let (ip, port) = (node.listen.ip(), node.listen.port());
        // A minimal machine cannot resolve `localhost`.
        let address = match (ip.is_unspecified(), ip.is_ipv4()) {
            (true, true) => format!("127.0.0.1:{port}"),
            // Such a socket usually takes IPv4 too, and the loopback may have only that.
            (true, false) => format!("localhost:{port}"),
            (false, _) => node.listen.to_string(),
        };
        Ok(Self {
            nodes: vec![address],
            ca: Some(tls.ca),
            cert: Some(tls.certificate),
            key: Some(tls.key),
            ..Self::default()
        })
    }

    /// This one, with the settings of `other` where it has none.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            nodes: if self.nodes.is_empty() {
                other.nodes
            } else {
                self.nodes
            },
            ca: self.ca.or(other.ca),
            cert: self.cert.or(other.cert),
            key: self.key.or(other.key),
            timeout: self.timeout.or(other.timeout),
            consistency: self.consistency.or(other.consistency),
        }
    }
}
