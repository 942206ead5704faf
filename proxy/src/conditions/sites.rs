//! The conditions that concern zones and sites.

use raft::site::{SiteRole, SiteStatus};
use raft::status::MemberStatus;

use super::{Condition, kind};

/// A standby that is this many seconds behind is reported.
const MAX_LAG: f64 = 10.0;

pub(super) fn conditions(sites: &[SiteStatus]) -> impl Iterator<Item = Condition> {
    sites.iter().filter_map(|SiteStatus { name, role, lag_seconds, .. }| match role {
        SiteRole::Fenced => {
            Some(kind::FENCED.with(format!("site {name} was taken over, and has not rejoined")))
        }
        SiteRole::Standby if *lag_seconds >= MAX_LAG => {
            Some(kind::STANDBY_LAG.with(format!("site {name} is {lag_seconds:.0} s behind")))
        }
        _ => None,
    })
}

/// The zones without which the voters have no majority. With fewer than three voters, no placement helps.
pub(super) fn of_zones(members: &[MemberStatus]) -> Vec<Condition> {
    let mut voters = Vec::from_iter(members.iter().filter(|it| it.voter).map(|it| (&it.site, &it.zone)));
    voters.sort();
    let all = voters.len();
    let zones = voters
        .chunk_by(PartialEq::eq)
        .filter(|zone| all >= 3 && zone.len() * 2 >= all && !zone[0].1.is_empty());
    let describe = |zone: &[(&String, &String)]| {
        format!("zone {} has {} of the {all} voters, so its loss stops the cluster", zone[0].1, zone.len())
    };
    zones.map(|zone| kind::ZONE_MAJORITY.with(describe(zone))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_is_reported_if_the_others_have_no_majority() {
        let voter =
            |zone: &str| MemberStatus { voter: true, zone: zone.to_owned(), ..MemberStatus::default() };
        let reported = |zones: &str| of_zones(&Vec::from_iter(zones.split(',').map(voter))).len();
        assert_eq!(["x,y,z", "x,x,y,y,z", ",,", "x", "x,y"].map(reported), [0; 5]);
        assert_eq!(["x,y,x", "x,x,x", "x,x,y,z", "x,x,y,y"].map(reported), [1, 1, 1, 2]);
    }

    #[test]
    fn a_standby_is_reported_from_ten_seconds_on() {
        let site =
            |role, lag_seconds| [SiteStatus { name: "b".to_owned(), role, lag_seconds, nodes: Vec::new() }];
        let reported = |role, lag| conditions(&site(role, lag)).count();
        assert_eq!([9.9, 10.0].map(|lag| reported(SiteRole::Standby, lag)), [0, 1]);
        assert_eq!(reported(SiteRole::Active, 60.0), 0);
    }
}
