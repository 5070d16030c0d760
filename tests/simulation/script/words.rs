//! The words of a script: names, sets of servers, and times.

use std::fmt;
use std::ops::{BitAnd, BitOr, Sub};
use std::str::FromStr;

use anyhow::{Context, Error, Result, bail};

/// A type whose values are the places in a list of names.
macro_rules! named {
    ($(#[$doc:meta])* $type:ident: $($name:literal),+) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub struct $type(pub usize);

        impl $type {
            pub const NAMES: &[&str] = &[$($name),+];

            pub fn name(self) -> &'static str {
                Self::NAMES[self.0]
            }
        }

        impl FromStr for $type {
            type Err = Error;

            fn from_str(text: &str) -> Result<Self> {
                let place = Self::NAMES.iter().position(|name| *name == text);
                place.map(Self).with_context(|| format!("`{text}` is none of {}", Self::NAMES.join(", ")))
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}

named!(/// A service.
    App: "app", "shop", "wiki");
named!(/// One service, or all of them.
    Scope: "app", "shop", "wiki", "all");
named!(/// In the order of preference.
    Region: "eu", "us", "ap", "sa");
named!(/// A DNS provider. Its name is its grade.
    Provider: "a", "b", "c");
named!(/// Where a node runs. A node that replaces another one takes its seat. A role means the seat that has it when the line is played.
    Seat: "1", "2", "3", "4", "5", "6", "leader", "follower", "last-follower");
named!(/// The steps in their order, then the gate and the guard.
    Action: "scale", "fence", "lease", "catch-up", "promote", "route", "purge", "lag", "errors");

impl Scope {
    pub const ALL: Self = Self(App::NAMES.len());

    pub fn covers(self, app: App) -> bool {
        self == Self::ALL || self.0 == app.0
    }
}

impl From<App> for Scope {
    fn from(app: App) -> Self {
        Self(app.0)
    }
}

impl Seat {
    pub const COUNT: usize = 6;
}

impl Provider {
    /// The one whose calls a world may limit.
    pub const LIMITED: Self = Self(1);
    /// The one that carries out late writes.
    pub const UNCONDITIONAL: Self = Self(2);
}

impl Region {
    /// For a name in an answer of the cluster.
    pub fn named(name: &str) -> Self {
        name.parse().expect("the cluster invents no region")
    }

    pub fn servers(self) -> Servers {
        Servers(0b1111 << (self.0 * Servers::IN_REGION))
    }
}

/// A set of servers, such as `eu+us2`: all of eu, and the second one of us.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Servers(pub u16);

impl Servers {
    pub const NONE: Self = Self(0);
    pub const IN_REGION: usize = 4;

    /// `number` counts from 1.
    pub fn one(region: Region, number: usize) -> Self {
        Self(1 << (region.0 * Self::IN_REGION + number - 1))
    }

    /// The region and the number of the first one.
    pub fn first(self) -> (Region, usize) {
        let bit = self.0.trailing_zeros() as usize;
        (Region(bit / Self::IN_REGION), bit % Self::IN_REGION + 1)
    }

    pub fn each(self) -> impl Iterator<Item = Self> {
        (0..u16::BITS)
            .map(|bit| Self(1 << bit))
            .filter(move |server| self.meets(*server))
    }

    pub fn regions(self) -> impl Iterator<Item = Region> {
        (0..Region::NAMES.len())
            .map(Region)
            .filter(move |region| self.meets(region.servers()))
    }

    pub fn len(self) -> u64 {
        self.0.count_ones().into()
    }

    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub fn meets(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    pub fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

impl BitOr for Servers {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for Servers {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Sub for Servers {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

impl FromIterator<Self> for Servers {
    fn from_iter<T: IntoIterator<Item = Self>>(sets: T) -> Self {
        sets.into_iter().fold(Self::NONE, BitOr::bitor)
    }
}

impl FromStr for Servers {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let part = |part: &str| match part.strip_suffix(['1', '2', '3', '4']) {
            Some(region) => Ok(Self::one(region.parse()?, part[region.len()..].parse()?)),
            None => part.parse().map(Region::servers),
        };
        text.split('+').map(part).collect()
    }
}

impl fmt::Display for Servers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = vec![];
        for region in self.regions() {
            if self.contains(region.servers()) {
                parts.push(region.to_string());
            } else {
                let servers = (*self & region.servers()).each();
                parts.extend(servers.map(|server| format!("{region}{}", server.first().1)));
            }
        }
        f.write_str(&parts.join("+"))
    }
}

/// A time, written in seconds. Its number counts ms, as every time in the simulation does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seconds(pub u64);

impl FromStr for Seconds {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let is_number = !whole.is_empty() && fraction.len() <= 3;
        match format!("{whole}{fraction:0<3}").parse::<u32>() {
            Ok(ms) if is_number => Ok(Self(ms.into())),
            _ => bail!("`{text}` is no number of seconds, such as 5 or 0.25"),
        }
    }
}

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{}.{:03}", self.0 / 1_000, self.0 % 1_000);
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}
