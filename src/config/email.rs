//! `[notify.NAME]` of type `email`.

use quorate_base::secret::Environment;
use quorate_base::settings::secret::{is_written, secret};
use quorate_base::settings::{Table, Value, absolute};
use quorate_base::{permissions, text_file};
use quorate_notify::{Login, MailAddress, MailServer, MailSettings, Mailer};

/// The longest file of authorities, in bytes.
const AUTHORITIES_LIMIT: u64 = 1 << 20;
/// Each recipient takes a round trip, and all must fit into the time for one mail.
const RECIPIENTS_LIMIT: usize = 20;

/// # Node file: `notify.NAME` of type `email`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `server` | `HOST[:PORT]` | required | the [SMTP server](alerts.md#e-mail). The default port is 587, or 465 with `tls = "implicit"` |
/// | `tls` | `"starttls"` or `"implicit"` | `"implicit"` on port 465, otherwise `"starttls"` | TLS cannot be turned off |
/// | `ca` | path | the system's CAs | PEM with the only CAs to trust |
/// | `user` | text | none | the SMTP login |
/// | `password_file`, `password_env` | secret | required with `user` | its password |
/// | `from` | `"ADDRESS"` or `"NAME <ADDRESS>"` | required | the sender. Its domain is the EHLO name |
/// | `to` | list of addresses, written like `from` | required | 1 to 20 recipients |
pub(super) fn mailer(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Mailer> {
    let encryption = table.get("tls").and_then(|value| value.parse());
    let server = table.need("server").and_then(|value| {
        // Other programs take a URL with the password in it.
        value.conceal();
        value.read(|text| MailServer::new(text, encryption).map_err(|error| error.to_string()))
    });
    let login = login(table, environment);
    let from = table.need("from").and_then(|value| value.parse());
    let to = table.need("to").map(|value| recipients(&value));
    let ca = table.get("ca");
    let authorities = match &ca {
        Some(ca) => Some(read_authorities(ca)?),
        None => None,
    };

    let settings = MailSettings {
        server: server?,
        login,
        from: from?,
        to: to?,
    };
    Mailer::new(settings, authorities.as_deref())
        .map_err(|error| match ca {
            Some(ca) => ca.refuse(error.to_string(), None),
            None => table.refuse(error.to_string(), None),
        })
        .ok()
}

fn login(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Login> {
    let has_password = is_written(table, "password");
    if table.get("user").is_none() && !has_password {
        return None;
    }
    let password = secret(table, "password", environment);
    let user = table.need("user")?.read(|text| {
        let is_name = !text.is_empty() && !text.contains(char::is_control);
        is_name
            .then(|| text.to_owned())
            .ok_or_else(|| "write the name of the account, in one line".to_owned())
    })?;
    Some(Login {
        user,
        password: password?,
    })
}

fn recipients(list: &Value<'_, '_>) -> Vec<MailAddress> {
    let items = list.items("a list of addresses");
    if list.raw().is_array() && !(1..=RECIPIENTS_LIMIT).contains(&items.len()) {
        list.refuse(format!("name 1 to {RECIPIENTS_LIMIT} recipients"), None);
    }
    items.iter().filter_map(Value::parse).collect()
}

fn read_authorities(value: &Value<'_, '_>) -> Option<String> {
    let path = absolute(value)?;
    text_file::read(&path, AUTHORITIES_LIMIT)
        .map_err(|error| permissions::explain_read(&path, error))
        .map_err(|error| value.refuse(format!("cannot read {}: {error}", path.display()), None))
        .ok()
}
