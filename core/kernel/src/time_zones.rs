//! Time zone rules. The tz database is bundled in the binary, so all nodes agree. A process can load newer rules at
//! startup, because they change more often than the server is released.

use std::{collections::BTreeMap, sync::OnceLock};

use jiff::tz::{TimeZone, TimeZoneDatabase};

/// Rules that override the bundled ones for the zones that they contain.
#[derive(Clone, Debug, Default)]
pub struct ZoneRules(BTreeMap<String, Vec<u8>>);

/// Set once, before any schedule is parsed.
static GIVEN: OnceLock<ZoneRules> = OnceLock::new();

impl ZoneRules {
    /// Adds a zone's compiled rules (TZif) under its tz database name. Returns false if `data` is invalid.
    pub fn add(&mut self, name: &str, data: Vec<u8>) -> bool {
        let is_zone = TimeZone::tzif(name, &data).is_ok();
        if is_zone {
            self.0.insert(name.to_owned(), data);
        }
        is_zone
    }

    /// The number of zones.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// True if there are no zones.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Installs the rules for this process. Only the first call has an effect and returns true.
    pub fn install(self) -> bool {
        GIVEN.set(self).is_ok()
    }

    fn zone(&self, name: &str) -> Option<TimeZone> {
        TimeZone::tzif(name, self.0.get(name)?).ok()
    }
}

/// Looks up a zone by its case-sensitive tz database name.
pub fn time_zone(name: &str) -> Option<TimeZone> {
    let given = GIVEN.get().and_then(|rules| rules.zone(name));
    given.or_else(|| {
        let zone = TimeZoneDatabase::bundled().get(name).ok()?;
        (zone.iana_name() == Some(name) && !zone.is_unknown()).then_some(zone)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Compiled rules of a zone with a fixed offset of `east` seconds from UTC.
    fn fixed(east: i32) -> Vec<u8> {
        let counts = [0_u32, 0, 0, 0, 1, 4].map(u32::to_be_bytes).concat();
        let block = [b"TZif2", [0; 15].as_slice(), &counts, &east.to_be_bytes(), &[0, 0], b"XXX\0"].concat();
        [&block, &block, format!("\nXXX{}\n", -east / 3600).as_bytes()].concat()
    }

    #[test]
    fn loaded_rules_override_their_zones() {
        let mut rules = ZoneRules::default();
        assert!(rules.add("Europe/Berlin", fixed(5 * 3600)));
        assert!(!rules.add("zone.tab", b"# not a zone".to_vec()));
        assert_eq!(rules.len(), 1);
        let berlin = rules.zone("Europe/Berlin").unwrap();
        assert_eq!(berlin.to_offset(jiff::Timestamp::UNIX_EPOCH).seconds(), 5 * 3600);
        assert!(rules.zone("Europe/Paris").is_none() && time_zone("Europe/Paris").is_some());
        assert!(time_zone("europe/paris").is_none() && time_zone("Etc/Unknown").is_none());
    }
}
