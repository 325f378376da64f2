//! Generates from the protocol what the guard needs for each method of the client port: its right, its kind, and its
//! place in the macro `serve!`.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Result, bail};
use heck::{ToSnakeCase as _, ToUpperCamelCase as _};
use protox::prost_reflect::{DescriptorPool, MethodDescriptor, ServiceDescriptor, Value};

use crate::write_code;

/// Rights of these groups are granted on streams or subscriptions, so `demand.rs` names the resources of each request.
const SCOPED_GROUPS: [&str; 3] = ["stream", "snapshot", "subscription"];

/// Methods of the other groups whose requests can need further rights. `demand.rs` has them too.
const WITH_FURTHER_RIGHTS: [&str; 7] = [
    "Health/WatchHealth",
    "Links/Create",
    "Links/Delete",
    "Links/Skip",
    "Links/Start",
    "Links/Stop",
    "Links/Update",
];

pub fn generate(protocol: &DescriptorPool, out: &Path) -> Result<()> {
    let mut services: Vec<ServiceDescriptor> = protocol.services().collect();
    services.retain(|service| !["Peer", "Registry"].contains(&service.name()));
    services.sort_by(|one, other| one.name().cmp(other.name()));
    let (mut rights, mut names, mut arms) = (String::new(), String::new(), String::new());
    for service in &services {
        let (name, module) = (service.name(), service.name().to_snake_case());
        writeln!(names, "    {:?},", service.full_name())?;
        writeln!(
            arms,
            "({name} for $service:ty, $class:ident) => {{ $crate::implement_service! {{"
        )?;
        writeln!(arms, "$service, $class, {module}_server, {name}, {name}Server;")?;
        for method in service.methods() {
            rights += &right_of(&method)?;
            arms += &signature_of(&method);
        }
        writeln!(arms, "}} }};")?;
    }
    write_code(&out.join("rights.rs"), &rights)?;
    write_code(&out.join("services.rs"), &format!("&[\n{names}]"))?;
    let docs =
        "/// Implements a service of the protocol with the handlers of a type: see [`routes`].";
    let serve = format!("{docs}\n#[macro_export]\nmacro_rules! serve {{\n{arms}}}");
    write_code(&out.join("serve.rs"), &serve)
}

/// The action of a request, and its complete demand if that does not depend on its fields.
fn right_of(method: &MethodDescriptor) -> Result<String> {
    let (name, request) = (short_name(method), method.input().name().to_owned());
    let right = option(method, "right");
    let (mut code, check) = match right.as_str().unwrap_or_default() {
        "" => bail!("{name} has no option `right`"),
        "caller" => (String::new(), "|_, _| Ok(())"),
        "member" => (String::new(), "|_, holder| holder.require_member()"),
        action => {
            let variant = action.to_upper_camel_case();
            let code = format!(
                "impl HasAction for v1::{request} {{ const ACTION: Action = Action::{variant}; }}\n"
            );
            if action.split_once('/').is_some_and(|(group, _)| SCOPED_GROUPS.contains(&group)) {
                return Ok(code);
            }
            (code, "|_, holder| holder.require(Self::ACTION, Store)")
        }
    };
    if !WITH_FURTHER_RIGHTS.contains(&name.as_str()) {
        code = format!("{code}demands! {{ {request} => {check}; }}\n");
    }
    Ok(code)
}

/// A method as `implement_service!` takes it. The first word is the function of `Guard` that executes its calls.
fn signature_of(method: &MethodDescriptor) -> String {
    let is_audited = option(method, "audited").as_bool() == Some(true);
    let kind = match (method.is_client_streaming(), method.is_server_streaming(), is_audited) {
        (false, false, false) => "unary",
        (false, false, true) => "audited",
        (false, true, false) => "streamed",
        (false, true, true) => "job",
        (true, true, false) => "duplex",
        (true, ..) => panic!("the guard has no function for calls like {}", short_name(method)),
    };
    let mut request = format!("::reckon_api::v1::{}", method.input().name());
    if method.is_client_streaming() {
        request = format!("::tonic::Streaming<{request}>");
    }
    let mut response = format!("::reckon_api::v1::{}", method.output().name());
    if method.is_server_streaming() {
        response = format!("$crate::answer::Pages<{response}> as {}Stream", method.name());
    }
    let (path, handler) = (short_name(method), method.name().to_snake_case());
    format!("{kind} \"/reckon.v1.{path}\" {handler}({request}) -> {response};\n")
}

/// Such as `Streams/Append`.
fn short_name(method: &MethodDescriptor) -> String {
    format!("{}/{}", method.parent_service().name(), method.name())
}

fn option(method: &MethodDescriptor, name: &str) -> Value {
    let option = method.parent_pool().get_extension_by_name(&format!("reckon.v1.{name}"));
    method.options().get_extension(&option.expect("rights.proto declares it")).into_owned()
}
