//! All gRPC methods of the API for clients, as an enumeration that the build script makes from the .proto
//! files.
//!
//! The table of permissions in the crate `access` matches it without `_`, so a new method does not compile
//! until it has a permission.

macro_rules! methods {
    ($($method:ident = $path:literal,)+) => {
        /// Method of a service for clients or operators, named by service and method: `LeaseRenew`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Method {
            $(#[doc = $path] $method,)+
        }

        impl Method {
            pub const ALL: [Self; [$($path),+].len()] = [$(Self::$method),+];

            /// Returns the path of the method in a gRPC request.
            pub fn path(self) -> &'static str {
                match self {
                    $(Self::$method => $path,)+
                }
            }

            /// Returns the method with this path, or `None` for the health service, reflection and unknown
            /// paths.
            pub fn from_path(path: &str) -> Option<Self> {
                match path {
                    $($path => Some(Self::$method),)+
                    _ => None,
                }
            }
        }
    };
}

include!(concat!(env!("OUT_DIR"), "/methods.rs"));

impl Method {
    /// Returns service and method as people write them: `LeaseService/Renew`.
    pub fn name(self) -> &'static str {
        self.path().trim_start_matches("/tenure.v1.")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_names_its_method() {
        assert_eq!(Method::from_path("/tenure.v1.LeaseService/Renew"), Some(Method::LeaseRenew));
        assert_eq!(Method::LeaseRenew.name(), "LeaseService/Renew");
        assert_eq!(Method::from_path("/grpc.health.v1.Health/Check"), None);
    }
}
