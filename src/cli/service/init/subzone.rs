//! Says what a slow provider costs when a whole region is gone, and how a subzone at a quick one avoids that.

use std::fmt::Write;
use std::time::Duration;

use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::Failure;
use quorate_client::output::Screen;
use quorate_proto::v1;
use quorate_rules::{Record, Service, human_duration};

/// Route 53 and Azure need no longer.
const QUICK: Duration = Duration::from_mins(1);

/// The advice is about the service's first record, and holds for others of its zone alike.
pub(super) async fn advise(
    session: Option<&Session>,
    service: &Service,
    screen: &mut Screen<'_>,
) -> Result<(), Failure> {
    let Some((session, record)) = session.zip(service.records.first()) else {
        return Ok(());
    };
    let request = v1::ListProvidersRequest {};
    let listed = session
        .call(Kind::Read, request, Admin::list_providers)
        .await;
    let mut providers = listed.into_iter().flat_map(|listed| listed.providers);
    let own = providers.find(|status| status.provider == record.provider.as_str());
    let publication = own
        .and_then(|status| status.publication_ms)
        .map(Duration::from_millis);
    if let Some(publication) = publication.filter(|time| *time > QUICK) {
        let text = describe(service, record, publication);
        text.lines().try_for_each(|line| screen.progress(line))?;
    }
    Ok(())
}

fn describe(service: &Service, record: &Record, publication: Duration) -> String {
    let Record {
        provider,
        zone,
        name,
        ttl,
        ..
    } = record;
    let wait = publication + Duration::from_secs((*ttl).into());
    let mut text = format!(
        "`{provider}` needs {} to publish: if a whole region is gone, users wait about {} after the decision\n\
         while its web server lives, forwarding spares them that: `quoratectl service forwarding FILE --for nginx`\n",
        human_duration(publication),
        human_duration(wait)
    );
    let Some(label) = name.as_str().strip_suffix(&format!(".{zone}")) else {
        return text
            + &format!(
                "{name} cannot be a CNAME: for a shorter wait, move its zone to a quicker provider\n"
            );
    };

    let subzone = format!("ha.{zone}");
    let _ = writeln!(
        text,
        "for a shorter wait, create the zone {subzone} at a quicker provider, such as Route 53 or Azure, with:"
    );
    let first = service.regions.iter().take(1);
    for (rtype, values) in first.flat_map(|region| &region.values) {
        for value in values {
            let _ = writeln!(text, "  {label}.{subzone}. {ttl} IN {rtype} {value}");
        }
    }
    text + &format!(
        "then put these into {zone}, with one NS for each nameserver of the new zone, and give the file's record that zone and provider:\n  \
         {subzone}. 3600 IN NS NAMESERVER.\n  {name}. 3600 IN CNAME {label}.{subzone}.\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice_for(name: &str) -> String {
        let region = |name, address| {
            format!(
                "[[region]]\nname = '{name}'\nvalues = {{ A = ['{address}'] }}\nprobe = {{ tcp = '{address}:443' }}\n"
            )
        };
        let file = format!(
            "name = 'app'\nrecord = {{ provider = 'main', zone = 'example.com', name = '{name}', type = 'A', ttl = 60 }}\n{}{}",
            region("eu", "203.0.113.10"),
            region("us", "198.51.100.20")
        );
        let (service, _) = quorate_service_file::parse(&file).unwrap();
        describe(&service, &service.records[0], Duration::from_secs(110))
    }

    #[test]
    fn a_name_gets_the_wait_and_its_records() {
        let text = advice_for("shop.eu");
        for part in [
            "users wait about 2 m 50 s",
            "  shop.eu.ha.example.com. 60 IN A 203.0.113.10\n",
            "  ha.example.com. 3600 IN NS ",
            "  shop.eu.example.com. 3600 IN CNAME shop.eu.ha.example.com.\n",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn the_apex_gets_no_cname() {
        let text = advice_for("@");
        assert!(
            text.contains("example.com cannot be a CNAME") && !text.contains(" IN "),
            "{text}"
        );
    }
}
