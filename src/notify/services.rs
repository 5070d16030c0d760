//! The services whose notices a channel gets.

use std::fmt;
use std::str::FromStr;

use wildmatch::WildMatch;

use quorate_rules::ServiceName;

/// A name in which `*` stands for any text. With `!` in front, it leaves services out.
#[derive(Debug, Clone)]
pub struct ServicePattern {
    names: WildMatch,
    is_exclusion: bool,
}

#[derive(Debug, thiserror::Error)]
#[error("no service can have this name: write one such as `shop`, `shop-*` or `!blog`")]
pub struct PatternError;

impl FromStr for ServicePattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        let exclusion = text.strip_prefix('!');
        let names = exclusion.unwrap_or(text);
        let example = names.replace('*', "x");
        example.parse::<ServiceName>().map_err(|_| PatternError)?;
        Ok(Self {
            names: WildMatch::new(names),
            is_exclusion: exclusion.is_some(),
        })
    }
}

impl fmt::Display for ServicePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = if self.is_exclusion { "!" } else { "" };
        write!(f, "{mark}{}", self.names)
    }
}

impl ServicePattern {
    /// Whether it names the service, to include it or to leave it out.
    pub fn names(&self, service: &str) -> bool {
        self.names.matches(service)
    }
}

/// Whether the patterns choose a service. The order does not matter: an exclusion always wins.
///
/// Without any pattern that includes, all services are included. So `["!blog"]` also covers a service that is added later.
pub fn is_chosen(patterns: &[ServicePattern], service: &str) -> bool {
    let (exclusions, inclusions): (Vec<_>, Vec<_>) =
        patterns.iter().partition(|pattern| pattern.is_exclusion);
    let is_named = |among: &[&ServicePattern]| among.iter().any(|pattern| pattern.names(service));
    (inclusions.is_empty() || is_named(&inclusions)) && !is_named(&exclusions)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(patterns: &[&str]) -> Vec<&'static str> {
        let patterns: Vec<_> = patterns.iter().map(|text| text.parse().unwrap()).collect();
        let mut services = vec!["shop", "shop-test", "workshop", "blog"];
        services.retain(|service| is_chosen(&patterns, service));
        services
    }

    #[test]
    fn a_pattern_matches_whole_names_and_an_exclusion_wins() {
        assert_eq!(chosen(&["shop"]), ["shop"]);
        assert_eq!(chosen(&["shop*", "blog"]), ["shop", "shop-test", "blog"]);
        assert_eq!(chosen(&["!*-test", "*shop*"]), ["shop", "workshop"]);
        assert_eq!(chosen(&["!shop*"]), ["workshop", "blog"]);
        assert_eq!(chosen(&[]).len(), 4);
    }

    #[test]
    fn a_pattern_that_can_never_match_is_refused() {
        for text in ["", "!", "Shop", "shop, blog", "^shop.+$"] {
            assert!(text.parse::<ServicePattern>().is_err(), "{text}");
        }
    }
}
