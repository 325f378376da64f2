//! Lets the methods that tonic has generated use `reckon_api::calls`. Their signatures stay as they are.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use prost_types::FileDescriptorSet;
use regex::{Captures, Regex};

use crate::{list_files, write_code};

/// The body of a client's method.
const CLIENT_METHOD: &str = r#"(?s)self\.inner\s*\.ready\(\).*?from_static\(\s*(?<path>"[^"]+").*?self\.inner\.(?<kind>\w+)\(req, path, codec\)\.await"#;

/// The start of a server's `match`, and one of its arms.
const SERVER_MATCH: &str = "match req.uri().path() {";
const SERVER_ARM: &str = r#"(?s)(?<path>"/[^"\s]+") => \{.*?<T as \w+>::(?<method>[\w#]+)\(.*?grpc\.(?<kind>\w+)\(method, req\).*?Box::pin\(fut\)\s*\}"#;

const TONIC_CODEC: &str = "tonic_prost::ProstCodec";

/// Each of these would compile a path through tonic for one method.
const UNSHARED_CALLS: [&str; 4] =
    ["grpc.unary(", "grpc.server_streaming(", "inner.unary(", "inner.server_streaming("];

pub struct SharedCalls {
    /// The name of `reckon_api` in the generated code.
    pub api_crate: &'static str,
}

impl SharedCalls {
    /// Rewrites the files in a folder. A method with a stream of requests gets only another codec.
    pub fn rewrite_methods(&self, folder: &Path) -> Result<()> {
        let client_method = Regex::new(CLIENT_METHOD)?;
        let server_arm = Regex::new(SERVER_ARM)?;
        let calls = format!("{}::calls", self.api_crate);
        for file in list_files(folder, "rs")? {
            let code = fs::read_to_string(&file)?;
            let code = client_method.replace_all(&code, |it: &Captures| client_body(it, &calls));
            let code = server_arm
                .replace_all(&code, server_body)
                .replace(SERVER_MATCH, &server_start(&calls))
                .replace(TONIC_CODEC, &format!("{calls}::codec::WireCodec"));
            for call in UNSHARED_CALLS {
                ensure!(!code.contains(call), "tonic generates other code around `{call}`");
            }
            write_code(&file, &prettyplease::unparse(&syn::parse_file(&code)?))?;
        }
        Ok(())
    }

    /// Implements the traits of the codec for all requests and answers. The code is for the module of `package`.
    pub fn list_messages(
        &self,
        files: &FileDescriptorSet,
        package: &str,
        out: &Path,
    ) -> Result<()> {
        let services = files.file.iter().flat_map(|file| &file.service);
        let lines: BTreeSet<String> = services
            .flat_map(|service| &service.method)
            .flat_map(|method| [method.input_type(), method.output_type()])
            .map(|name| format!("    {},\n", name.trim_start_matches(package).replace('.', "::")))
            .collect();
        let code = format!("{}::wire_messages! {{\n{}}}", self.api_crate, String::from_iter(lines));
        write_code(&out.join("wire_messages.rs"), &code)
    }
}

fn client_body(method: &Captures, calls: &str) -> String {
    let (original, [path, kind]) = method.extract();
    let request = format!("let request = request.into_request().map({calls}::codec::outgoing);");
    let call = format!("{calls}::client::{kind}(&mut self.inner, request, {path}).await");
    match kind {
        "unary" => format!("{request} {calls}::client::decode({call}?)"),
        "server_streaming" => format!("{request} {call}"),
        _ => original.to_owned(),
    }
}

fn server_start(calls: &str) -> String {
    format!(
        "let settings = {calls}::server::Settings {{
            accept_compression_encodings: self.accept_compression_encodings,
            send_compression_encodings: self.send_compression_encodings,
            max_decoding_message_size: self.max_decoding_message_size,
            max_encoding_message_size: self.max_encoding_message_size,
        }};
        let req = req.map({calls}::server::erase_body);
        {SERVER_MATCH}"
    )
}

fn server_body(arm: &Captures) -> String {
    let (original, [path, method, kind]) = arm.extract();
    match kind {
        "unary" | "server_streaming" => {
            format!("{path} => settings.{kind}(req, &self.inner, |it, req| T::{method}(it, req)),")
        }
        _ => original.to_owned(),
    }
}
