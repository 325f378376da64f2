//! Finds out whether the result of an expression can contain a value from `event.data`.

use cel::common::ast::{EntryExpr, Expr, IdedExpr, LiteralValue, operators};

use super::extended::HASH;
use super::parse::is_ident;
use super::tree::for_each_child;
use super::values::EVENT;

/// Whether an expression reads the data at all.
pub(super) fn reads_data(expr: &IdedExpr) -> bool {
    match &expr.expr {
        Expr::Select(select) if is_ident(&select.operand, EVENT) => select.field == "data",
        _ => is_ident(expr, EVENT) || any_child(expr, reads_data),
    }
}

/// Whether the map that a transform returns can have a value of the data under another key than `data`.
pub(super) fn copies_data_elsewhere(result: &IdedExpr) -> bool {
    match &result.expr {
        Expr::Call(call) if call.func_name == operators::CONDITIONAL => {
            call.args.iter().skip(1).any(copies_data_elsewhere)
        }
        Expr::Map(map) => map.entries.iter().any(|entry| match &entry.expr {
            EntryExpr::MapEntry(entry) => !is_data_key(&entry.key) && copies_data(&entry.value),
            EntryExpr::StructField(_) => true,
        }),
        _ => copies_data(result),
    }
}

/// A condition only chooses between its branches, and neither `has` nor `hash` returns the value.
fn copies_data(expr: &IdedExpr) -> bool {
    match &expr.expr {
        Expr::Call(call) if call.func_name == operators::CONDITIONAL => {
            call.args.iter().skip(1).any(copies_data)
        }
        Expr::Call(call) if call.func_name == HASH => false,
        Expr::Select(select) if select.test => false,
        Expr::Select(select) if is_ident(&select.operand, EVENT) => select.field == "data",
        _ => is_ident(expr, EVENT) || any_child(expr, copies_data),
    }
}

fn is_data_key(key: &IdedExpr) -> bool {
    matches!(&key.expr, Expr::Literal(LiteralValue::String(key)) if key.inner() == "data")
}

fn any_child(expr: &IdedExpr, holds: fn(&IdedExpr) -> bool) -> bool {
    let mut is_found = false;
    for_each_child(expr, &mut |child| is_found = is_found || holds(child));
    is_found
}

#[cfg(test)]
mod tests {
    use crate::filter::Transform;
    use crate::filter::tests::Given;

    #[test]
    fn only_copied_values_are_exposed() {
        let event = Given::data(r#"{"name": "Ada", "names": ["Ada"], "total": 3}"#);
        for (text, is_exposed) in [
            ("{'data': event.data, 'tags': ['a', event.stream_id]}", false),
            ("{'event_type': event.data.total > 2 ? 'Large' : 'Small'}", false),
            ("{'tags': [hash(event.data.name)]}", false),
            ("{'metadata': {'named': has(event.data.name)}}", false),
            ("event.data.total > 2 ? {'data': event.data, 'tags': ['a']} : {'data': 1}", false),
            ("merge({'data': event.data}, {})", false),
            ("{'event_type': event.data.name}", true),
            ("{'tags': event.data.names.map(name, 'user:' + name)}", true),
            ("{'metadata': {'by': default(event.data.name, '')}}", true),
            ("{'metadata': merge({}, event.data)}", true),
            ("event.version > 0 ? {'metadata': event.data} : {'data': 1}", true),
            ("merge({'data': 1}, {'metadata': event.data})", true),
        ] {
            let transform = Transform::compile(text).expect(text);
            let parts = transform.apply(&event).expect(text);
            assert_eq!(transform.exposes_data(&parts), is_exposed, "{text}");
        }
    }
}
