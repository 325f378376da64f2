//! The event types with a schema, and one version of a schema.

use maud::{Markup, html};
use reckon_api::v1;

use crate::html::{Page, Section, Tone, badge, data, empty, fact, pager, table, time, type_link};
use crate::query::address;
use crate::{Console, Failure, Query};

pub(crate) async fn list(console: Console, query: Query) -> Result<Page, Failure> {
    let mut schemas = console.client.schemas().await?;
    schemas.retain(|schema| Some(schema.event_type.as_str()) > query.get("page"));
    let (schemas, token) = super::split_page(&schemas, |schema| &schema.event_type);
    let rows = html! {
        @for schema in schemas {
            tr {
                td.wide { (type_link("/schema", &schema.event_type)) }
                td { (enforcement(schema.enforcement())) }
                td.number { (schema.versions.last().unwrap_or(&0)) }
                td { (time(schema.registered_at_us)) }
            }
        }
    };
    let body = html! {
        @if schemas.is_empty() {
            (empty("No schemas", html! { code { "reckon schema create OrderPlaced --version 1 --json-schema order.json" } }))
        } @else { (table("Schemas", &["Event type", "Enforcement", "#Current version", "Registered"], rows)) }
        (pager(&query, "/schemas", token))
    };
    Ok(console.page(Section::Schemas, "Schemas", body))
}

pub(crate) async fn show(console: Console, query: Query) -> Result<Page, Failure> {
    let event_type = query.require("type")?;
    let version = query.number("version")?.map(u32::try_from).transpose().map_err(|_| {
        Failure::invalid(format!(
            "version is {}, must be at most {}",
            query.text("version"),
            u32::MAX
        ))
    })?;
    let (schema, all) =
        tokio::try_join!(console.client.schema(event_type, version), console.client.schemas())?;
    let versions = all.iter().filter(|it| it.event_type == event_type).flat_map(|it| &it.versions);
    let definition = schema.definition.clone().unwrap_or_default();
    let body = html! {
        p.muted { (definition.description) }
        dl.figures {
            (fact("Version", schema.version))
            (fact("Enforcement", enforcement(schema.enforcement())))
            (fact("Registered", time(schema.registered_at_us)))
        }
        .actions {
            @for version in versions {
                a.button href=(query.with("version", version).at("/schema"))
                    aria-current=[(*version == schema.version).then_some("page")] { "Version " (version) }
            }
            a href=(address("/search", "type", event_type)) { "Events of this type" }
        }
        @if !definition.json_schema.is_empty() { h2 { "JSON Schema" } (data::block(&definition.json_schema)) }
        @if !definition.rules.is_empty() { h2 { "Rules" } }
        @for rule in &definition.rules { (data::block(rule)) }
        @for step in &definition.upcasts { h2 { "Upcast from version " (step.from_version) } (data::block(&step.transform)) }
    };
    Ok(console.page(Section::Schemas, event_type, body))
}

fn enforcement(enforcement: v1::Enforcement) -> Markup {
    match enforcement {
        v1::Enforcement::Reject => badge(Tone::Good, "reject"),
        v1::Enforcement::Warn => badge(Tone::Warning, "warn"),
        v1::Enforcement::None | v1::Enforcement::Unspecified => badge(Tone::Plain, "none"),
    }
}
