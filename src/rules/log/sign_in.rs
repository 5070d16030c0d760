//! Which browsers may act for whom on the status page. The state has only the hashes of their tokens.
//!
//! A person gets a link with their certificate. A browser trades the link, once, for a token of its own.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::log::audit::Actor;
use crate::model::names::millis;
use crate::model::seal::Hash;

/// How long a link waits for its browser.
pub const LINK_LIFETIME: Duration = Duration::from_mins(10);
/// Long enough that a phone is still signed in when it is needed.
pub const SIGN_IN_LIFETIME: Duration = Duration::from_hours(90 * 24);
/// How many links, and how many browsers, one person can have. The oldest ones make room.
const PERSON_LIMIT: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignIn {
    pub person: Actor,
    /// The person's certificate, in Base64. A sign-in ends once the nodes refuse that.
    pub certificate: String,
    /// In ms since 1970.
    pub until: u64,
}

/// Each by the hash of its token.
#[derive(Debug, Default, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignIns {
    links: BTreeMap<Hash, SignIn>,
    browsers: BTreeMap<Hash, SignIn>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SignInChange {
    Offer {
        links: Vec<Hash>,
        person: Actor,
        certificate: String,
    },
    Redeem {
        link: Hash,
        browser: Hash,
    },
    /// Ends the sign-in of one browser.
    Leave {
        browser: Hash,
    },
    /// Ends all links and sign-ins of a person.
    EndAll {
        name: String,
    },
}

impl SignIns {
    /// `wall` is the time in ms since 1970.
    pub fn link(&self, hash: &Hash, wall: u64) -> Option<&SignIn> {
        self.links.get(hash).filter(|link| wall < link.until)
    }

    pub fn browser(&self, hash: &Hash, wall: u64) -> Option<&SignIn> {
        self.browsers.get(hash).filter(|own| wall < own.until)
    }

    /// `false`: there was nothing to change.
    pub(crate) fn apply(&mut self, change: &SignInChange, wall: u64) -> bool {
        self.retain(|sign_in| wall < sign_in.until);
        match change {
            SignInChange::Offer {
                links,
                person,
                certificate,
            } => {
                let offer = SignIn {
                    person: person.clone(),
                    certificate: certificate.clone(),
                    until: wall.saturating_add(millis(LINK_LIFETIME)),
                };
                for link in links {
                    insert(&mut self.links, link, offer.clone());
                }
                true
            }
            SignInChange::Redeem { link, browser } => {
                let Some(offer) = self.links.remove(link) else {
                    return false;
                };
                let until = wall.saturating_add(millis(SIGN_IN_LIFETIME));
                insert(&mut self.browsers, browser, SignIn { until, ..offer });
                true
            }
            SignInChange::Leave { browser } => self.browsers.remove(browser).is_some(),
            SignInChange::EndAll { name } => self.end_all(name),
        }
    }

    /// `false`: the person had none.
    pub(crate) fn end_all(&mut self, name: &str) -> bool {
        let before = self.links.len() + self.browsers.len();
        self.retain(|sign_in| !sign_in.person.name.eq_ignore_ascii_case(name));
        self.links.len() + self.browsers.len() < before
    }

    fn retain(&mut self, stays: impl Fn(&SignIn) -> bool) {
        self.links.retain(|_, link| stays(link));
        self.browsers.retain(|_, browser| stays(browser));
    }
}

fn insert(all: &mut BTreeMap<Hash, SignIn>, hash: &Hash, new: SignIn) {
    let own = all
        .iter()
        .filter(|(_, old)| old.person.name == new.person.name);
    if own.clone().count() >= PERSON_LIMIT
        && let Some((oldest, _)) = own.min_by_key(|(_, old)| old.until)
    {
        all.remove(&oldest.clone());
    }
    all.insert(hash.clone(), new);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offer(name: &str, link: &str) -> SignInChange {
        SignInChange::Offer {
            links: vec![link.into()],
            person: Actor {
                name: name.into(),
                role: "operator".into(),
            },
            certificate: String::new(),
        }
    }

    fn redeem(link: &str, browser: &str) -> SignInChange {
        SignInChange::Redeem {
            link: link.into(),
            browser: browser.into(),
        }
    }

    #[test]
    fn a_link_works_once_and_only_in_time() {
        let mut all = SignIns::default();
        all.apply(&offer("ada", "first"), 0);
        all.apply(&offer("ada", "second"), 0);
        assert!(all.apply(&redeem("first", "phone"), 1));
        assert!(!all.apply(&redeem("first", "thief"), 2));
        assert!(!all.apply(&redeem("second", "late"), millis(LINK_LIFETIME)));

        let is_in = |browser: &str, wall| all.browser(&browser.into(), wall).is_some();
        assert!(is_in("phone", millis(SIGN_IN_LIFETIME)));
        assert!(!is_in("phone", millis(SIGN_IN_LIFETIME) + 1));
        assert!(!is_in("thief", 3) && !is_in("first", 3));
    }

    #[test]
    fn many_sign_ins_push_out_only_the_oldest_of_the_same_person() {
        let mut all = SignIns::default();
        for number in 0..30 {
            let name = if number == 0 { "bob" } else { "ada" };
            all.apply(&offer(name, "link"), number);
            all.apply(&redeem("link", &number.to_string()), number);
        }
        assert_eq!(all.browsers.len(), PERSON_LIMIT + 1);
        let is_in = |browser: &str| all.browser(&browser.into(), 30).is_some();
        assert_eq!(["0", "9", "10"].map(is_in), [true, false, true]);
    }
}
