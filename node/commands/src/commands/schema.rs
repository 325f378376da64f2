//! `reckon schema`: registers, shows and tries the schemas of event types.

use clap::{Subcommand, ValueEnum};
use reckon_api::{Client, Reason, text, v1};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::arguments::names::literal_wildcard;
use crate::event_json::on_one_line;
use crate::failure::Failure;
use crate::input::{STDIN, content, json};
use crate::output::words::{count, enforcement_name};
use crate::output::{self, Output, escape_control};

/// Register, show and try the schemas of event types.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon schema create OrderPlaced --version 1 --json-schema order.json
  reckon schema enforce OrderPlaced reject
  reckon schema list")]
pub struct Schema {
    #[command(subcommand)]
    command: SchemaCommand,
}

#[derive(Debug, Subcommand)]
enum SchemaCommand {
    /// Add a version of an event type. The same definition again changes nothing.
    #[command(after_help = "\
Examples:
  reckon schema create OrderPlaced --version 1 --json-schema order.json --enforcement reject
  reckon schema create OrderPlaced --version 2 --rule 'has(event.data.cents)' --upcast 1=@step.cel")]
    #[command(name = "create", visible_alias = "register")]
    Register(Register),
    /// Set how appends of an event type are validated.
    #[command(after_help = "Examples:\n  reckon schema enforce OrderPlaced warn")]
    Enforce {
        /// The event type.
        event_type: String,
        /// How violations are treated.
        enforcement: Enforcement,
    },
    /// List the event types that have a schema.
    #[command(after_help = "Examples:\n  reckon schema list")]
    List,
    /// Show the definition of a version.
    #[command(after_help = "Examples:\n  reckon schema get OrderPlaced --version 1")]
    Get {
        /// The event type.
        event_type: String,
        /// The version, by default the current one.
        #[arg(long, value_name = "VERSION")]
        version: Option<u32>,
    },
    /// Validate an event without appending it. The exit code is 1 if it is not valid.
    #[command(after_help = "Examples:\n  reckon schema validate OrderPlaced --data @event.json")]
    Validate(Example),
    /// Convert an event to the current version and print its data, without appending it.
    #[command(after_help = "Examples:\n  reckon schema upcast OrderPlaced --data @event.json")]
    Upcast(Example),
    /// Remove all versions of an event type. Its events stay, and are no longer validated or upcast.
    #[command(after_help = "Examples:\n  reckon schema delete OrderPlaced")]
    #[command(name = "delete", visible_alias = "unregister")]
    Unregister {
        /// The event type.
        event_type: String,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Enforcement {
    /// Do not validate events.
    None,
    /// Count and log violations.
    Warn,
    /// Refuse appends with a violation.
    Reject,
}

#[derive(Debug, clap::Args)]
struct Register {
    /// The event type.
    event_type: String,
    /// The number of the version, from 1.
    #[arg(long, value_name = "VERSION")]
    version: u32,
    /// A text for people.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// The JSON Schema of the data: a file, a JSON object, or - for standard input.
    #[arg(long, value_name = "FILE|JSON|-")]
    json_schema: Option<String>,
    /// An expression that must be true for each event. Can be repeated.
    #[arg(long = "rule", value_name = "CEL|@FILE")]
    rules: Vec<String>,
    /// A transform from a lower version to the version after it. Can be repeated.
    #[arg(long = "upcast", value_name = "FROM=CEL|FROM=@FILE")]
    upcasts: Vec<String>,
    /// Also set how violations are treated, for all versions of the type.
    #[arg(long)]
    enforcement: Option<Enforcement>,
}

#[derive(Debug, clap::Args)]
struct Example {
    /// The event type.
    event_type: String,
    /// The data of the event: a text, @FILE for the content of a file, or - for standard input.
    #[arg(long, value_name = "JSON|@FILE|-")]
    data: String,
    /// The metadata of the event.
    #[arg(long, value_name = "JSON|@FILE", default_value = "", hide_default_value = true)]
    metadata: String,
    /// The version of the event. As for an append, the default is that in the metadata, or 1.
    #[arg(long, value_name = "VERSION")]
    schema_version: Option<u32>,
    /// A tag of the event. Can be repeated.
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// The stream that expressions see.
    #[arg(long, value_name = "STREAM", default_value = "example")]
    stream: String,
}

#[derive(Debug, Serialize)]
struct Converted {
    data: Option<Box<RawValue>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Box<RawValue>>,
    schema_version: u32,
    #[serde(skip_serializing_if = "String::is_empty")]
    incomplete: String,
}

impl Schema {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        match self.command {
            SchemaCommand::Register(register) => register.run(client, output).await,
            SchemaCommand::Enforce { event_type, enforcement } => {
                let enforcement = enforcement.to_message();
                let changed = client.set_enforcement(&event_type, enforcement).await?;
                let line =
                    format!("the enforcement of {event_type} is {}", enforcement_name(enforcement));
                report(output, &json!({ "changed": changed }), &line)
            }
            SchemaCommand::List => list(&client.schemas().await?, output),
            SchemaCommand::Get { event_type, version } => {
                show(client.schema(&event_type, version).await?, output)
            }
            SchemaCommand::Validate(example) => example.validate(client, output).await,
            SchemaCommand::Upcast(example) => example.upcast(client, output).await,
            SchemaCommand::Unregister { event_type } => {
                output
                    .confirmation
                    .ask(&format!("delete all schema versions of `{event_type}`"))?;
                let request = v1::UnregisterSchemaRequest { event_type: event_type.clone() };
                let versions = client.unregister_schema(request).await?.versions;
                if versions == 0 {
                    output.notice(&describe_unknown(&event_type))?;
                }
                let line = format!("{} removed", count(u64::from(versions), "version"));
                report(output, &json!({ "versions": versions }), &line)
            }
        }
    }
}

impl Enforcement {
    const fn to_message(self) -> v1::Enforcement {
        match self {
            Self::None => v1::Enforcement::None,
            Self::Warn => v1::Enforcement::Warn,
            Self::Reject => v1::Enforcement::Reject,
        }
    }
}

impl Register {
    async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let json_schema = match self.json_schema {
            Some(argument) => read_json_schema(&argument)?,
            None => String::new(),
        };
        let definition = v1::SchemaDefinition {
            description: self.description.unwrap_or_default(),
            json_schema,
            rules: self
                .rules
                .iter()
                .map(String::as_str)
                .map(read_text)
                .collect::<Result<_, _>>()?,
            upcasts: self
                .upcasts
                .iter()
                .map(String::as_str)
                .map(read_step)
                .collect::<Result<_, _>>()?,
        };
        let request = v1::RegisterSchemaRequest {
            event_type: self.event_type,
            version: self.version,
            definition: Some(definition),
            enforcement: self.enforcement.map_or(0, |given| given.to_message().into()),
        };
        let v1::RegisterSchemaResponse { schema, created, ignored, notices } =
            client.register_schema(request).await?;
        if !ignored.is_empty() {
            let ignored = ignored.join(", ");
            output
                .notice(&format!("validation ignores these parts of the JSON Schema: {ignored}"))?;
        }
        let schema = schema.unwrap_or_default();
        output.notices(literal_wildcard("the event type", &schema.event_type))?;
        output.notices(notices)?;
        let enforcement = enforcement_name(schema.enforcement());
        let v1::Schema { event_type, version, registered_at_us, .. } = schema;
        let done = if created { "registered" } else { "unchanged" };
        let line =
            format!("version {version} of {event_type} is {done}; enforcement: {enforcement}");
        let fields = json!({
            "event_type": event_type,
            "version": version,
            "enforcement": enforcement,
            "registered_at_us": registered_at_us,
            "created": created,
        });
        report(output, &fields, &line)
    }
}

impl Example {
    fn event(&self) -> Result<v1::NewEvent, Failure> {
        Ok(v1::NewEvent {
            event_type: self.event_type.clone(),
            data: json("data", &content(&self.data, true)?)?.into(),
            metadata: json("metadata", &content(&self.metadata, false)?)?.into(),
            schema_version: self.schema_version,
            tags: self.tags.clone(),
            ..v1::NewEvent::default()
        })
    }

    async fn validate(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let request =
            v1::ValidateEventRequest { event: Some(self.event()?), stream_id: self.stream };
        let v1::ValidateEventResponse { violation, schema_version } =
            client.validate_event(request).await?;
        if let Some(v1::SchemaViolation { path, message }) = violation {
            let at = if path.is_empty() { path } else { format!(" at {path:?}") };
            return Err(refused(&format!(
                "the event violates version {schema_version}{at}: {message}"
            )));
        }
        let line = format!("the event is valid by version {schema_version}");
        report(output, &json!({ "valid": true, "schema_version": schema_version }), &line)
    }

    async fn upcast(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let request = v1::UpcastEventRequest { event: Some(self.event()?), stream_id: self.stream };
        let v1::UpcastEventResponse { data, metadata, schema_version, failure, incomplete } =
            client.upcast_event(request).await?;
        if !failure.is_empty() {
            return Err(refused(&failure));
        }
        if !incomplete.is_empty() {
            output.notice(&incomplete)?;
        }
        let schema = client.schema(&self.event_type, None).await;
        if schema.is_err_and(|error| error.reason() == Some(Reason::SchemaNotFound)) {
            output.notice(&describe_unknown(&self.event_type))?;
        }
        let converted = Converted {
            data: on_one_line(&data),
            metadata: on_one_line(&metadata),
            schema_version,
            incomplete,
        };
        if output.is_json() {
            return output.json(&converted);
        }
        let data = converted.data.as_deref().map_or("", RawValue::get);
        output.line(&format!("version {schema_version}: {}", escape_control(data)))
    }
}

fn describe_unknown(event_type: &str) -> String {
    format!("the type `{event_type}` has no schema: `reckon schema list` shows the registered ones")
}

fn list(schemas: &[v1::SchemaInfo], output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return schemas.iter().try_for_each(|schema| {
            output.json(&json!({
                "event_type": schema.event_type,
                "versions": schema.versions,
                "enforcement": enforcement_name(schema.enforcement()),
                "registered_at_us": schema.registered_at_us,
            }))
        });
    }
    let rows = schemas.iter().map(|schema| {
        vec![
            schema.event_type.clone(),
            schema.versions.iter().map(u32::to_string).collect::<Vec<_>>().join(","),
            enforcement_name(schema.enforcement()).to_owned(),
            output::time(schema.registered_at_us),
        ]
    });
    output.table(&["TYPE", "VERSIONS", "ENFORCEMENT", "REGISTERED"], &[], rows)
}

fn show(schema: v1::Schema, output: &mut Output) -> Result<(), Failure> {
    let enforcement = enforcement_name(schema.enforcement());
    let v1::SchemaDefinition { description, json_schema, rules, upcasts } =
        schema.definition.unwrap_or_default();
    if output.is_json() {
        let steps = upcasts
            .iter()
            .map(|step| json!({ "from_version": step.from_version, "transform": step.transform }));
        return output.json(&json!({
            "event_type": schema.event_type,
            "version": schema.version,
            "enforcement": enforcement,
            "registered_at_us": schema.registered_at_us,
            "description": description,
            "json_schema": serde_json::from_str::<Value>(&json_schema).ok(),
            "rules": rules,
            "upcasts": steps.collect::<Value>(),
        }));
    }
    let mut lines = vec![
        ("type", schema.event_type),
        ("version", schema.version.to_string()),
        ("enforcement", enforcement.to_owned()),
        ("registered", output::time(schema.registered_at_us)),
        ("description", description),
        ("JSON Schema", json_schema),
    ];
    lines.extend(rules.into_iter().map(|rule| ("rule", rule)));
    for step in upcasts {
        lines.push(("upcast", format!("{}={}", step.from_version, step.transform)));
    }
    for (label, value) in lines.iter().filter(|(_, value)| !value.is_empty()) {
        output.line(&format!("{label:<13}{}", escape_control(value)))?;
    }
    Ok(())
}

fn report(output: &mut Output, fields: &Value, line: &str) -> Result<(), Failure> {
    if output.is_json() { output.json(fields) } else { output.line(&escape_control(line)) }
}

fn refused(message: &str) -> Failure {
    let hint = "`reckon schema get` shows the definition of a version";
    Failure::Finding { message: escape_control(message), hint }
}

/// Reads a text or a file. Line ends are converted, so that a definition is the same from every checkout.
fn read_text(argument: &str) -> Result<String, Failure> {
    let read = text::read(content(argument, true)?.as_slice())
        .map_err(|source| Failure::Input { name: argument.to_owned(), source })?;
    Ok(read.trim().replace("\r\n", "\n"))
}

fn read_json_schema(argument: &str) -> Result<String, Failure> {
    let is_path = argument != STDIN && !argument.trim_start().starts_with(['{', '@']);
    let schema = if is_path { read_text(&format!("@{argument}"))? } else { read_text(argument)? };
    // The store would take an empty text for a version that accepts all data.
    if schema.is_empty() {
        return Err(Failure::usage(format!("--json-schema `{argument}` is empty")));
    }
    Ok(schema)
}

fn read_step(argument: &str) -> Result<v1::UpcastStep, Failure> {
    let invalid =
        || Failure::usage(format!("--upcast `{argument}` must begin with a version, as `1=`"));
    let (from, transform) = argument.split_once('=').ok_or_else(invalid)?;
    let from_version = from.trim().parse().map_err(|_not_a_number| invalid())?;
    Ok(v1::UpcastStep { from_version, transform: read_text(transform)? })
}
