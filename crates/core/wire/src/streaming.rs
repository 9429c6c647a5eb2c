//! Finds the streaming methods of all services in their descriptors, so that a new one is never forgotten.
//!
//! The API limits the number of such calls on a connection.

use std::collections::BTreeSet;

use prost::Message;
use prost_types::FileDescriptorSet;

/// Returns the paths of all methods with a streamed response, such as `/tenure.v1.LeaseService/Watch`, from a
/// serialised `FileDescriptorSet`.
pub fn streaming_methods(descriptors: &[u8]) -> BTreeSet<String> {
    let set = FileDescriptorSet::decode(descriptors).expect("the descriptors are generated");
    let mut paths = BTreeSet::new();
    for file in &set.file {
        for service in &file.service {
            let methods = service.method.iter().filter(|method| method.server_streaming());
            paths.extend(
                methods.map(|method| format!("/{}.{}/{}", file.package(), service.name(), method.name())),
            );
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_watch_methods_are_streaming() {
        let paths = streaming_methods(crate::FILE_DESCRIPTOR_SET);
        assert!(paths.contains("/tenure.v1.LeaseService/Watch"), "{paths:?}");
        assert!(!paths.contains("/tenure.v1.LeaseService/Renew"), "{paths:?}");
    }
}
