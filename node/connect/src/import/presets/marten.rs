//! The table `mt_events` of Marten. Most of its columns depend on the settings and the version of Marten.

use super::super::columns::escape;
use super::super::error::MoveError;
use super::super::session::Session;
use super::Selection;
use super::catalogue::{FoundTable, Layout, list_tables};

pub const LAYOUT: Layout = Layout {
    name: "mt_events",
    columns: &["seq_id", "id", "stream_id", "version", "data", "type", "timestamp"],
};

const TAG_TABLE_PREFIX: &str = "mt_event_tag_";

/// Marten writes such events for the sequence numbers of failed transactions.
const TOMBSTONE_CLASS: &str = "^(Marten|JasperFx)[.][A-Za-z.]*Tombstone(,|$)";

const TENANT: &str = "nullif(e.tenant_id, '*DEFAULT*')";

pub async fn select(session: &Session, table: &FoundTable) -> Result<Selection, MoveError> {
    let optional = |column, value: &str, otherwise: &str| {
        if table.has(column) { value.to_owned() } else { otherwise.to_owned() }
    };
    // Without conjoined tenancy, the events of one stream can have different tenants.
    let shares_streams = table.unique_keys().any(|key| {
        key.contains(&"stream_id") && key.contains(&"version") && !key.contains(&"tenant_id")
    });
    let tenant = optional("tenant_id", TENANT, "NULL::text");
    let (stream, tenant) = if shares_streams {
        ("e.stream_id".to_owned(), tenant)
    } else {
        (format!("coalesce({tenant} || ':', '') || e.stream_id::text"), "NULL::text".to_owned())
    };
    let data = optional("bdata", "coalesce(e.bdata, convert_to(e.data::text, 'UTF8'))", "e.data");
    let headers = optional(
        "headers",
        "CASE WHEN jsonb_typeof(e.headers) = 'object' THEN e.headers ELSE '{}' END",
        "'{}'::jsonb",
    );
    let class = optional("mt_dotnet_type", "e.mt_dotnet_type", "NULL::text");
    let own = format!(
        "jsonb_strip_nulls(jsonb_build_object('mt_dotnet_type', {class}, 'tenant_id', {tenant}))"
    );
    let is_tombstone = format!(
        "(coalesce({class} ~ '{TOMBSTONE_CLASS}', e.type = 'tombstone') AND e.data = '{{}}')"
    );
    let correlation = optional("correlation_id", "e.correlation_id", "NULL::text");
    let cause = optional("causation_id", "e.causation_id", "NULL::text");
    let actor = optional("user_name", "e.user_name", "NULL::text");
    let mut tags = optional(
        "tags",
        "ARRAY(SELECT key || ':' || value FROM jsonb_each_text(to_jsonb(e.tags)))",
        "'{}'::text[]",
    );
    let mut joins = String::new();
    let tag_tables = list_tables(session, None, &["mt\\_event\\_tag\\_%"]).await?;
    for (number, tag_table) in tag_tables.iter().filter(|it| it.schema == table.schema).enumerate()
    {
        joins += &join_tags(tag_table, number);
        tags = format!("{tags} || t{number}.tags");
    }
    let path = &table.path;
    let query = format!(
        "SELECT e.seq_id AS position, {stream} AS stream, e.version, e.type, e.id, e.timestamp AS time,
            {data} AS data, nullif({headers} || {own}, '{{}}') AS metadata, {tags} AS tags,
            {correlation} AS correlation_id, {cause} AS causation_id, {actor} AS actor_id
        FROM {path} e{joins} WHERE NOT {is_tombstone}"
    );
    let kinds = [
        (is_tombstone, "tombstones of failed transactions, which are not copied"),
        (
            optional("is_archived", "e.is_archived", "false"),
            "archived events, which become ordinary ones",
        ),
    ];
    let counts = kinds.iter().map(|(is, _)| format!("count(*) FILTER (WHERE {is})"));
    let texts = kinds.iter().map(|(_, text)| format!("'{text}'"));
    let remark = format!(
        "SELECT 'the table has ' || kind || ': ' || events \
         FROM unnest((SELECT ARRAY[{}] FROM {path} e), ARRAY[{}]) AS found (events, kind) WHERE events > 0",
        counts.collect::<Vec<_>>().join(", "),
        texts.collect::<Vec<_>>().join(", ")
    );
    let obstacle = table.has("is_skipped").then(|| {
        format!(
            "SELECT 'the table has events that projections skip, which would become ordinary ones: ' || count(*) \
             FROM {path} WHERE is_skipped HAVING count(*) > 0"
        )
    });
    Ok(Selection {
        query,
        first_version: Some(1),
        remarks: vec![remark],
        obstacle,
        ..Selection::default()
    })
}

/// Joins the tags of a table as `t{number}.tags`.
fn join_tags(table: &FoundTable, number: usize) -> String {
    let name = escape(table.name.trim_start_matches(TAG_TABLE_PREFIX));
    let tags = format!("array_agg(E'{name}:' || value::text) AS tags FROM {}", table.path);
    // With a sequence for each tenant, numbers repeat.
    let key = if table.has("tenant_id") { "seq_id, tenant_id" } else { "seq_id" };
    let event = format!("(e.{})", key.replace(", ", ", e."));
    if table.has_index_on("seq_id") {
        format!(" LEFT JOIN LATERAL (SELECT {tags} WHERE ({key}) = {event}) t{number} ON true")
    } else {
        // Marten creates no such index. A subquery for each row would then read the whole table.
        format!(" LEFT JOIN (SELECT {key}, {tags} GROUP BY {key}) t{number} USING ({key})")
    }
}
