//! The tables of an application of pyeventsourcing. The streams are those that the Python module `reckon.eventsourcing`
//! reads: see `node/docs/pyeventsourcing.md`.

use reckon_api::{Client, v1};
use reckon_import::{Loader, Place, Row, RowTime, Rules, Versions};
use serde_json::json;
use tokio_postgres::types::Type;

use super::super::columns::escape;
use super::super::error::MoveError;
use super::super::output::print_notice;
use super::super::session::Session;
use super::Selection;
use super::catalogue::{FoundTable, Layout, list_tables};

pub const LAYOUTS: [Layout; 2] = [
    Layout {
        name: "%_events",
        columns: &["originator_id", "originator_version", "topic", "state", "notification_id"],
    },
    // That of DCB.
    Layout { name: "%_events_tt_main", columns: &["id", "type", "data", "tags"] },
];

/// Finds the time in a state that is plain JSON: as the library's transcoder writes it, or as a string.
const TIME_PATTERN: &str = r#""timestamp": ?(?:\{"_type_": ?"datetime_iso", ?"_data_": ?)?"([0-9]{4}-[0-9-]{5}T[0-9:.]+(?:Z|[+-][0-9:]+))""#;

/// The application to which a table belongs.
#[derive(Debug)]
pub struct Application {
    /// In lower case, as in the names of its tables.
    name: String,
    /// The name in its streams.
    prefix: String,
    /// Quoted for SQL.
    schema: String,
}

pub fn select(table: &FoundTable) -> Selection {
    let path = &table.path;
    let name = table.name.strip_suffix("_tt_main").unwrap_or(&table.name);
    let name = name.strip_suffix("_events").unwrap_or(name);
    let application = Application::named(name, &table.schema);
    let prefix = &application.prefix;
    let query = if table.has("notification_id") {
        format!(
            "SELECT notification_id AS position, originator_id AS stream, originator_version AS version,
                topic AS type, state AS data, substring(encode(state, 'escape') FROM E'{}') AS time,
                '{{\"originator_version\":' || originator_version || ',\"notification_id\":' || notification_id || '}}'
                    AS metadata
            FROM {path}",
            escape(TIME_PATTERN)
        )
    } else {
        // The store sorts tags, so the metadata keeps any other order.
        format!(
            "SELECT id AS position, 'dcb' AS stream, type, data, tags || E'{}-dcb'::text AS tags,
                '{{\"notification_id\":' || id || CASE
                    WHEN tags = ARRAY(SELECT DISTINCT tag COLLATE \"C\" FROM unnest(tags) tag ORDER BY 1) THEN ''
                    ELSE ',\"tags\":' || to_json(tags)::text END || '}}' AS metadata
            FROM {path}",
            escape(prefix)
        )
    };
    let stream_prefix = format!("{prefix}-");
    Selection { query, stream_prefix, application: Some(application), ..Selection::default() }
}

impl Application {
    fn named(name: &str, schema: &str) -> Self {
        // With a hyphen, the prefix of one application could select the streams of another.
        Self { name: name.to_owned(), prefix: name.replace('-', "_"), schema: schema.to_owned() }
    }

    /// Stores the tracking records, and last the highest notification id. Only then the application may append.
    pub async fn hand_over(
        &self,
        session: &Session,
        client: &Client,
        last: Option<i64>,
    ) -> Result<(), MoveError> {
        let mut rows = Vec::new();
        let tracking = format!("{}_tracking", self.name);
        let tables = list_tables(session, None, &[&tracking]).await?;
        if let Some(table) =
            tables.iter().find(|it| it.schema == self.schema && it.name == tracking)
        {
            // The library keeps the version of this table in such a row.
            let statement = format!(
                "SELECT application_name, max(notification_id) FROM {} \
                 WHERE application_name <> '__migration__' GROUP BY 1 ORDER BY 1",
                table.path
            );
            for record in session.query(&statement, &[]).await? {
                let upstream: &str = record.try_get(0)?;
                let id = record.try_get(1)?;
                print_notice(&format!(
                    "`{}` has processed `{upstream}` up to notification {id}",
                    self.name
                ));
                rows.push(self.mark(&format!("tracking-{upstream}"), "Tracked", id));
            }
        }
        for follower in self.find_followers(session).await? {
            rows.push(follower.mark("moving", "Moving", 0));
        }
        rows.push(self.mark("moved", "Moved", last.unwrap_or_default()));
        // These keep the store open for the tables of further applications.
        let rules = Rules { versions: Versions::Whole, ..Rules::default() };
        let mut loader = Loader::new(client, rules, print_notice);
        // The loader then takes the time of the store's last event, and so delays no event of another table.
        loader.begin_at(1);
        Ok(loader.store(&mut rows).await?)
    }

    /// The applications of the schema that have processed notifications of this one. The mark keeps them from starting
    /// without their tracking records.
    async fn find_followers(&self, session: &Session) -> Result<Vec<Self>, MoveError> {
        let mut tables = list_tables(session, None, &["%\\_tracking", "%\\_events"]).await?;
        tables.retain(|table| table.schema == self.schema);
        let mut followers = Vec::new();
        for table in tables.iter().filter(|table| table.has("application_name")) {
            let Some(name) = table.name.strip_suffix("_tracking") else { continue };
            let has_events = tables.iter().any(|it| it.name.strip_suffix("_events") == Some(name));
            let statement =
                format!("SELECT 1 FROM {} WHERE lower(application_name) = $1 LIMIT 1", table.path);
            let values = [(&self.name as _, Type::TEXT)];
            if has_events && !session.query(&statement, &values).await?.is_empty() {
                followers.push(Self::named(name, &table.schema));
            }
        }
        Ok(followers)
    }

    fn mark(&self, stream: &str, event_type: &str, notification_id: i64) -> Row {
        let event = v1::Event {
            stream_id: format!("{}.{stream}", self.prefix),
            version: Row::NO_VERSION,
            event_type: event_type.to_owned(),
            data: json!({ "notification_id": notification_id }).to_string().into(),
            ..v1::Event::default()
        };
        let mut row = Row::new(event, RowTime::Missing, Place::Position(notification_id));
        row.derive_id(notification_id);
        row
    }
}
