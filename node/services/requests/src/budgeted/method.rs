//! What the budget must know about the method of a call. Most calls never ask, so it is looked up on demand.

use std::sync::OnceLock;

use http::Uri;
use prost_reflect::{DescriptorPool, MethodDescriptor};

/// The descriptors of a protocol. They are decoded on their first use.
#[derive(Debug)]
pub struct Protocol {
    encoded: &'static [u8],
    pool: OnceLock<DescriptorPool>,
}

#[derive(Debug, Clone)]
pub(super) struct Method {
    protocol: &'static Protocol,
    uri: Uri,
    descriptor: OnceLock<Option<MethodDescriptor>>,
}

impl Protocol {
    pub const fn new(file_descriptor_set: &'static [u8]) -> Self {
        Self { encoded: file_descriptor_set, pool: OnceLock::new() }
    }

    fn method(&self, path: &str) -> Option<MethodDescriptor> {
        let decode =
            || DescriptorPool::decode(self.encoded).expect("the descriptors are generated");
        let (service, method) = path.strip_prefix('/')?.split_once('/')?;
        let service = self.pool.get_or_init(decode).get_service_by_name(service)?;
        service.methods().find(|it| it.name() == method)
    }
}

impl Method {
    pub const fn new(protocol: &'static Protocol, uri: Uri) -> Self {
        Self { protocol, uri, descriptor: OnceLock::new() }
    }

    /// `None`: the protocol has no such method.
    pub fn descriptor(&self) -> Option<&MethodDescriptor> {
        self.descriptor.get_or_init(|| self.protocol.method(self.uri.path())).as_ref()
    }

    pub fn has_many_answers(&self) -> bool {
        self.descriptor().is_some_and(MethodDescriptor::is_server_streaming)
    }

    /// Whether it has many requests and many answers.
    pub fn is_duplex(&self) -> bool {
        self.has_many_answers()
            && self.descriptor().is_some_and(MethodDescriptor::is_client_streaming)
    }

    /// Whether its answers confirm no change. The methods of KurrentDB name no right.
    pub fn only_reads(&self) -> bool {
        self.descriptor().is_some_and(|method| {
            let Some(option) = method.parent_pool().get_extension_by_name("reckon.v1.right") else {
                return method.name() == "Read";
            };
            let options = method.options();
            let right = options.get_extension(&option);
            let verb = right.as_str().and_then(|right| right.rsplit('/').next());
            matches!(verb, Some("read" | "list" | "subscribe"))
        })
    }
}

#[cfg(test)]
impl Method {
    /// A method of Reckon, such as `Streams/Append`.
    pub fn named(name: &str) -> Self {
        static PROTOCOL: Protocol = Protocol::new(reckon_api::v1::FILE_DESCRIPTOR_SET);
        Self::new(&PROTOCOL, format!("/reckon.v1.{name}").parse().unwrap())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rights_tell_reads_from_changes() {
        for name in ["Streams/GetEvent", "Subscriptions/Follow", "Subscriptions/List"] {
            assert!(Method::named(name).only_reads(), "{name}");
        }
        for name in ["Streams/Append", "Multiplexer/Multiplex", "Scavenge/Run", "Streams/Unknown"] {
            assert!(!Method::named(name).only_reads(), "{name}");
        }
    }
}
