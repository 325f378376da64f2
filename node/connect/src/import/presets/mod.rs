//! The queries for the tables of well-known libraries.

mod catalogue;
mod marten;
mod message_db;
mod pyeventsourcing;

use reckon_api::Client;

use self::catalogue::{Layout, find_table};
use self::pyeventsourcing::Application;
use super::error::{Kind, MoveError};
use super::options::{ImportOptions, Preset};
use super::output::print_notice;
use super::session::Session;

/// The rows that a move copies.
#[derive(Debug, Default)]
pub struct Selection {
    pub query: String,
    pub stream_prefix: String,
    /// `None`: the first rows tell it.
    pub first_version: Option<i64>,
    /// Queries that return a notice if the source has something that a move treats specially.
    remarks: Vec<String>,
    /// A query that returns the reason if the preset would give the events another meaning.
    obstacle: Option<String>,
    application: Option<Application>,
}

impl Selection {
    pub async fn choose(session: &Session, options: &ImportOptions) -> Result<Self, MoveError> {
        let find =
            async |layouts: &[Layout]| find_table(session, layouts, options.table.as_deref()).await;
        let mut selection = match options.preset {
            Some(Preset::MessageDb) => message_db::select(&find(&[message_db::LAYOUT]).await?),
            Some(Preset::Marten) => {
                marten::select(session, &find(&[marten::LAYOUT]).await?).await?
            }
            Some(Preset::Pyeventsourcing) => {
                pyeventsourcing::select(&find(&pyeventsourcing::LAYOUTS).await?)
            }
            None => Self { query: given_query(options)?, ..Self::default() },
        };
        if let Some(prefix) = &options.stream_prefix {
            if selection.application.is_some() {
                return Err(Kind::Usage.with(
                    "--stream-prefix does not apply to this preset: the name of the application is the prefix",
                ));
            }
            selection.stream_prefix.clone_from(prefix);
        }
        Ok(selection)
    }

    /// Whether `--query` could do the same.
    pub const fn is_only_a_query(&self) -> bool {
        self.application.is_none()
    }

    pub async fn print_remarks(&self, session: &Session) -> Result<(), MoveError> {
        for remark in &self.remarks {
            for row in session.query(remark, &[]).await? {
                print_notice(row.try_get(0)?);
            }
        }
        Ok(())
    }

    pub async fn check_movable(&self, session: &Session) -> Result<(), MoveError> {
        let Some(obstacle) = &self.obstacle else { return Ok(()) };
        let Some(row) = session.query(obstacle, &[]).await?.pop() else { return Ok(()) };
        Err(Kind::Refused.with(row.try_get::<_, &str>(0)?).hint(
            "--dry-run prints the query of the preset; run it with --query-file, unchanged to keep these events, or \
             with a filter and --fill-gaps to leave them out",
        ))
    }

    /// Copies what the application needs beside its events. `last` is the highest position.
    pub async fn hand_over(
        &self,
        session: &Session,
        client: &Client,
        last: Option<i64>,
    ) -> Result<(), MoveError> {
        match &self.application {
            Some(application) => application.hand_over(session, client, last).await,
            None => Ok(()),
        }
    }
}

fn given_query(options: &ImportOptions) -> Result<String, MoveError> {
    let text = match &options.query_file {
        Some(file) => {
            std::fs::File::open(file).and_then(reckon_api::text::read).map_err(|error| {
                Kind::Usage.with(format!("--query-file {} cannot be read: {error}", file.display()))
            })?
        }
        None => options.query.clone().unwrap_or_default(),
    };
    // The query becomes a subquery, so it must not end with a semicolon, also not before comments.
    let mut query = text.trim();
    while let Some((before, last)) = query.rsplit_once('\n')
        && last.trim_start().starts_with("--")
    {
        query = before.trim_end();
    }
    match query.trim_end_matches(|it: char| it == ';' || it.is_whitespace()) {
        "" => Err(Kind::Usage.with("the query is empty")),
        query => Ok(query.to_owned()),
    }
}
