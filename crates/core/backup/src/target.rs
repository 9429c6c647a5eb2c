//! The position to restore, and the restore points from which it is reached.
//!
//! The result is the [`Route`] that a replay follows. A target that no backup holds is refused, and the error
//! names what there is.

use std::fmt;

use crate::Error;
use crate::point::{Point, Timestamp};
use crate::repository::Cluster;

/// Position to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// The last restore point.
    Latest,
    /// The state after the command with this serial, or the last one before it.
    Serial(u64),
    /// The state at this time.
    Time(Timestamp),
}

/// Route to a target: the state of `base`, then the log of `end` up to the target. Both are the same if the
/// target is a restore point.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route<'a> {
    pub(crate) base: &'a Point,
    pub(crate) end: &'a Point,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.write_str("the last restore point"),
            Self::Serial(serial) => write!(f, "serial {serial}"),
            Self::Time(time) => time.fmt(f),
        }
    }
}

impl Target {
    /// Finds the route to the target. If two clusters hold a time, the later one is chosen. `clusters` is not
    /// empty, and sorted like those of a repository.
    pub(crate) fn route<'a>(&self, clusters: &'a [Cluster]) -> Result<Route<'a>, Error> {
        let Some(cluster) = clusters.iter().rev().find(|cluster| self.is_within(&cluster.points)) else {
            let ranges: Vec<String> = clusters.iter().filter_map(describe_range).collect();
            return Err(Error::OutOfRange { target: self.to_string(), ranges: ranges.join("; ") });
        };

        let points = &cluster.points;
        if *self == Self::Latest {
            let last = &points[points.len() - 1];
            return Ok(Route { base: last, end: last });
        }

        // `end` is the first restore point at or after the target.
        let end_at = points
            .iter()
            .position(|point| !self.is_after(point))
            .expect("the last point is not before the target");
        let end = &points[end_at];
        // The target is neither after this point nor before it, so it is the point itself.
        if !self.is_before(end) {
            return Ok(Route { base: end, end });
        }

        // The target lies between two points, so a replay needs every log entry between them. `end` is not
        // the first point, because the target is within the range of the cluster.
        let base = &points[end_at - 1];
        match end.gap {
            None => Ok(Route { base, end }),
            Some(gap) => Err(Error::InGap {
                target: self.to_string(),
                first: gap.first,
                last: gap.last,
                before: base.serial,
                before_time: base.time,
                after: end.serial,
                after_time: end.time,
            }),
        }
    }

    /// Returns whether the target lies between the first and the last of these points, both included.
    fn is_within(&self, points: &[Point]) -> bool {
        match (points.first(), points.last()) {
            (Some(first), Some(last)) => !self.is_after(last) && !self.is_before(first),
            _ => false,
        }
    }

    fn is_after(&self, point: &Point) -> bool {
        match self {
            Self::Latest => false,
            Self::Serial(serial) => *serial > point.serial,
            Self::Time(time) => *time > point.time,
        }
    }

    fn is_before(&self, point: &Point) -> bool {
        match self {
            Self::Latest => false,
            Self::Serial(serial) => *serial < point.serial,
            Self::Time(time) => *time < point.time,
        }
    }
}

/// Describes the serials and times that a cluster's backups cover, for an error message.
fn describe_range(cluster: &Cluster) -> Option<String> {
    let first = cluster.points.first()?;
    let last = cluster.points.last()?;
    Some(format!(
        "cluster {} has serials {} to {}, from {} to {}",
        cluster.id, first.serial, last.serial, first.time, last.time
    ))
}
