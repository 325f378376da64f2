//! Finds the table of a preset.

use tokio_postgres::types::Type;

use super::super::error::{Kind, MoveError};
use super::super::session::Session;

/// Partitions are read through their parent.
const TABLES: &str = "\
    SELECT quote_ident(n.nspname), c.relname::text, quote_ident(n.nspname) || '.' || quote_ident(c.relname), \
        ARRAY(SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped), \
        ARRAY(SELECT CASE WHEN indisunique THEN '!' ELSE '' END || (SELECT string_agg(attname, ',' ORDER BY place) \
            FROM unnest(indkey) WITH ORDINALITY key (number, place) \
            JOIN pg_attribute ON attrelid = c.oid AND attnum = number) \
            FROM pg_index WHERE indrelid = c.oid AND indpred IS NULL AND indexprs IS NULL) \
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE CASE WHEN $1 IS NULL \
        THEN c.relkind IN ('r', 'p') AND NOT c.relispartition AND c.relname LIKE ANY ($2) \
        ELSE c.oid = to_regclass($1) END \
    ORDER BY 3";

/// How the table of a library is recognised.
#[derive(Debug, Clone, Copy)]
pub struct Layout {
    /// A pattern for `LIKE`.
    pub name: &'static str,
    pub columns: &'static [&'static str],
}

#[derive(Debug)]
pub struct FoundTable {
    /// Quoted for SQL.
    pub schema: String,
    pub name: String,
    /// Schema and name, quoted for SQL.
    pub path: String,
    columns: Vec<String>,
    /// The columns of each index, with commas between them. That of a unique one begins with `!`.
    indexes: Vec<String>,
}

impl FoundTable {
    pub fn has(&self, column: &str) -> bool {
        self.columns.iter().any(|name| name == column)
    }

    pub fn has_index_on(&self, column: &str) -> bool {
        self.indexes.iter().any(|it| it.trim_start_matches('!').split(',').next() == Some(column))
    }

    /// The columns of each unique index.
    pub fn unique_keys(&self) -> impl Iterator<Item = Vec<&str>> {
        self.indexes.iter().filter_map(|it| Some(it.strip_prefix('!')?.split(',').collect()))
    }

    fn fits(&self, layout: &Layout) -> bool {
        layout.columns.iter().all(|column| self.has(column))
    }
}

/// The table with the given name, or else the only one that has one of the layouts.
pub async fn find_table(
    session: &Session,
    layouts: &[Layout],
    name: Option<&str>,
) -> Result<FoundTable, MoveError> {
    let patterns: Vec<_> = layouts.iter().map(|layout| layout.name).collect();
    let mut tables = list_tables(session, name, &patterns).await?;
    if let (Some(name), true) = (name, tables.is_empty()) {
        return Err(Kind::Usage.with(format!("the database has no table `{name}`")));
    }
    tables.retain(|table| layouts.iter().any(|layout| table.fits(layout)));
    let columns = layouts[0].columns.join(", ");
    match (tables.len(), name) {
        (1, _) => Ok(tables.remove(0)),
        (0, Some(name)) => Err(Kind::Usage
            .with(format!("the table `{name}` lacks columns of this preset, which needs {columns}"))
            .hint("--query reads any table")),
        (0, None) => Err(Kind::Usage
            .with(format!(
                "the database has no table `{}` with the columns {columns}",
                layouts[0].name
            ))
            .hint(
                "check the database in the URL; --table names another table, and --query reads any",
            )),
        _ => {
            let paths: Vec<_> = tables.iter().map(|table| table.path.as_str()).collect();
            Err(Kind::Usage
                .with(format!("several tables fit this preset: {}", paths.join(", ")))
                .hint("move each with its own run, and name it with --table"))
        }
    }
}

/// The table with a name, or without one those whose names match a pattern.
pub async fn list_tables(
    session: &Session,
    name: Option<&str>,
    patterns: &[&str],
) -> Result<Vec<FoundTable>, tokio_postgres::Error> {
    let rows = session.query(TABLES, &[(&name, Type::TEXT), (&patterns, Type::TEXT_ARRAY)]).await?;
    let convert = |row: &tokio_postgres::Row| {
        Ok(FoundTable {
            schema: row.try_get(0)?,
            name: row.try_get(1)?,
            path: row.try_get(2)?,
            columns: row.try_get(3)?,
            indexes: row.try_get(4)?,
        })
    };
    rows.iter().map(convert).collect()
}
