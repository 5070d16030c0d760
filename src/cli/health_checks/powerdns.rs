//! The set-up as LUA records of `PowerDNS`.
//!
//! Source: <https://github.com/PowerDNS/pdns/blob/master/docs/lua-records/functions.rst>

use std::net::IpAddr;

use super::{OwnCheck, RULES, RegionSetup, Rule, Setup};
use quorate_client::failure::{Failure, usage};
use quorate_proto::health_check_path;
use quorate_rules::{RecordType, RecordValue};

/// The longest text in a record (RFC 1035 §3.3). `PowerDNS` 4 joins the texts with spaces, so none may end inside a URL.
const TEXT_LIMIT: usize = 255;

/// `PowerDNS` has no function that returns the result of a check. But with `selector='all'` it returns both of two addresses if the
/// check passes, and one by its `backupSelector` if it fails. These two are never connected to, nor answered.
const IS_UP: &str = "local function up(url, text) return #ifurlextup({{['192.0.2.1']=url, ['192.0.2.2']=url}}, \
                     {selector='all', stringmatch=text}) == 2 end";

pub(super) fn zone_lines(setup: &Setup) -> Result<String, Failure> {
    let mut text = format!(
        "; Quorate's service {}: PowerDNS asks the nodes which region is active.\n\
         ; Each nameserver needs these lines in pdns.conf:\n\
         ;   enable-lua-records=yes\n\
         ;   lua-records-exec-limit={}\n\
         ; From PowerDNS 5.1 on, a server that gets the records by its API, a DNS update or a zone transfer also needs:\n\
         ;   enable-lua-record-updates=yes\n",
        setup.service,
        instruction_limit(setup)
    );
    for rtype in setup.types() {
        let lines = script(setup, rtype)?;
        if let Some(long) = lines.iter().find(|line| line.len() > TEXT_LIMIT) {
            return Err(usage(format!(
                "this does not fit into the {TEXT_LIMIT} characters of a record's text: {long}"
            ))
            .hint("use a shorter host name or URL"));
        }
        for name in &setup.names {
            text += &format!("{name}. {} IN LUA {rtype} (\n", setup.ttl);
            for line in &lines {
                text += &format!("  \"{line}\"\n");
            }
            text += ")\n";
        }
    }
    Ok(text)
}

/// The default of 1,000 Lua instructions is enough for a few checks only. Above the limit, `PowerDNS` 5 answers SERVFAIL.
fn instruction_limit(setup: &Setup) -> usize {
    let checks = setup.regions.len() * (setup.nodes.len() + 1);
    let values = setup
        .regions
        .iter()
        .flat_map(|region| region.values.values().flatten());
    (100 * checks + 2 * values.count()).max(1_000)
}

/// Every query uses every check: `PowerDNS` runs only those that were used lately, and a new one counts as failed.
fn script(setup: &Setup, rtype: RecordType) -> Result<Vec<String>, Failure> {
    // The semicolon says that this is a whole script, not an expression.
    let mut lines = vec![format!(";{IS_UP}")];
    lines.push("local function votes(path) local count = 0 for _, node in ipairs({".to_owned());
    lines.extend(setup.nodes.iter().map(|node| format!("  'http://{node}',")));
    lines.push(
        "}) do if up(node .. path) then count = count + 1 end end return count end".to_owned(),
    );

    lines.push("local regions = {".to_owned());
    for region in &setup.regions {
        lines.push(format!(
            "  {{votes = votes('{}'),",
            health_check_path(setup.service.as_str(), region.name.as_str())
        ));
        lines.push(format!("   alive = {},", own_check(region)?));
        lines.push("   values = {".to_owned());
        for value in &region.values[&rtype] {
            lines.push(match value {
                RecordValue::Alias(_) => {
                    return Err(usage(format!("{value} exists only at Route 53")));
                }
                RecordValue::Cname(name) => format!("     '{name}.',"),
                address => format!("     '{address}',"),
            });
        }
        lines.push("   }},".to_owned());
    }
    lines.push("}".to_owned());

    for rule in RULES {
        let condition = match rule {
            Rule::Majority => &format!("r.votes >= {}", setup.majority()),
            Rule::NamedAndAlive => "r.votes > 0 and r.alive",
            Rule::Alive => "r.alive",
            Rule::Named => "r.votes > 0",
        };
        lines.push(format!(
            "for _, r in ipairs(regions) do if {condition} then return r.values end end"
        ));
    }
    lines.push("return regions[1].values".to_owned());

    // PowerDNS 5 joins the texts with nothing between them, so each brings its own space.
    for line in lines
        .iter_mut()
        .skip(1)
        .filter(|line| !line.starts_with(' '))
    {
        line.insert(0, ' ');
    }
    Ok(lines)
}

fn own_check(region: &RegionSetup) -> Result<String, Failure> {
    let target = region.check.target();
    let address_twice = || match target.host.parse::<IpAddr>() {
        Ok(address) => Ok(format!("{{'{address}', '{address}'}}")),
        Err(_) => Err(region.cannot_be_checked(
            "PowerDNS needs an IP address for a check of a port, or with another Host header",
        )),
    };
    let OwnCheck::Http { url, host, body } = &region.check else {
        return Ok(format!(
            "#ifportup({}, {}, {{selector='all'}}) == 2",
            target.port,
            address_twice()?
        ));
    };

    let scheme = if url.tls { "https" } else { "http" };
    let path = url.path.replace('\'', "%27");
    let body = body
        .as_ref()
        .map_or_else(|| "nil".to_owned(), |text| format!("'{text}'"));
    let Some(host) = host else {
        return Ok(format!("up('{scheme}://{target}{path}', {body})"));
    };
    let host = region.host_name(host)?;
    Ok(format!(
        "#ifurlup('{scheme}://{host}:{}{path}', {}, {{selector='all', stringmatch={body}}}) == 2",
        target.port,
        address_twice()?
    ))
}
