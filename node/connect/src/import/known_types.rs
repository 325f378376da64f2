//! The types whose values are their content. Another type may only refer to it, as the number of a large object does.

use tokio_postgres::types::{Kind as TypeKind, Type};

use super::error::{Kind, MoveError};

const SCALARS: [Type; 15] = [
    Type::BOOL,
    Type::CHAR,
    Type::INT2,
    Type::INT4,
    Type::INT8,
    Type::NUMERIC,
    Type::FLOAT4,
    Type::FLOAT8,
    Type::UUID,
    Type::JSON,
    Type::JSONB,
    Type::DATE,
    Type::TIMESTAMP,
    Type::TIMESTAMPTZ,
    Type::BYTEA,
];

pub fn is_text(kind: &Type) -> bool {
    [Type::TEXT, Type::VARCHAR, Type::BPCHAR, Type::NAME, Type::XML].contains(kind)
        || kind.name() == "citext"
}

/// Refuses the column `name` if a part of its type is unknown.
pub fn check_known(name: &str, kind: &Type) -> Result<(), MoveError> {
    let Some(unknown) = find_unknown(kind) else { return Ok(()) };
    let hint = if *unknown == Type::OID {
        format!(
            "such a column has only the number of a large object; select `lo_get(…) AS {name}` for its content"
        )
    } else {
        "convert it in the query, as with ::text or to_json(…), and check the result with --dry-run"
            .to_owned()
    };
    Err(Kind::Usage
        .with(format!("the column `{name}` has the type {unknown}, which a move does not know"))
        .hint(hint))
}

fn find_unknown(kind: &Type) -> Option<&Type> {
    match kind.kind() {
        TypeKind::Enum(_) => None,
        TypeKind::Array(part) | TypeKind::Domain(part) => find_unknown(part),
        TypeKind::Composite(fields) => fields.iter().find_map(|field| find_unknown(field.type_())),
        _ => (!is_text(kind) && !SCALARS.contains(kind)).then_some(kind),
    }
}
