//! The size of expression trees, and the fields that they read.

use cel::common::ast::{EntryExpr, Expr, IdedExpr, LiteralValue};

use super::meter::text_steps;
use super::parse::is_ident;
use super::values::EVENT;

/// The size of a tree.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Size {
    pub nodes: usize,
    /// Number of nodes from the root to the farthest leaf, including both.
    pub depth: usize,
}

/// Measures a tree. Recurses as deep as the tree is.
pub(super) fn size(expr: &IdedExpr) -> Size {
    let mut size = Size::default();
    for_each_child(expr, &mut |child| {
        let Size { nodes, depth } = self::size(child);
        size.nodes += nodes;
        size.depth = size.depth.max(depth);
    });
    Size { nodes: size.nodes + 1, depth: size.depth + 1 }
}

/// The steps of copying all literals of a tree once.
pub(super) fn literal_steps(expr: &IdedExpr) -> u64 {
    let mut steps = match &expr.expr {
        Expr::Literal(LiteralValue::String(text)) => text_steps(text.inner().len()),
        Expr::Literal(LiteralValue::Bytes(bytes)) => text_steps(bytes.inner().len()),
        _ => 0,
    };
    for_each_child(expr, &mut |child| steps += literal_steps(child));
    steps
}

/// The names after `event` in an expression such as `event.data.total`.
pub(super) fn event_path(expr: &IdedExpr) -> Option<Vec<&str>> {
    match &expr.expr {
        Expr::Select(select) if !select.test => {
            let mut path = event_path(&select.operand)?;
            path.push(&select.field);
            Some(path)
        }
        _ => is_ident(expr, EVENT).then(Vec::new),
    }
}

/// Adds the fields of `event.data` that a tree reads. Returns false if it uses the data in another way.
pub(super) fn add_data_fields(expr: &IdedExpr, fields: &mut Vec<String>) -> bool {
    let is_data = |expr: &IdedExpr| event_path(expr).is_some_and(|path| path == ["data"]);
    if let Expr::Select(select) = &expr.expr
        && is_data(&select.operand)
    {
        fields.push(select.field.clone());
        return true;
    }
    let mut are_all = !is_data(expr);
    for_each_child(expr, &mut |child| are_all &= add_data_fields(child, fields));
    are_all
}

pub(super) fn for_each_child(expr: &IdedExpr, visit: &mut dyn FnMut(&IdedExpr)) {
    match &expr.expr {
        Expr::Unspecified | Expr::Ident(_) | Expr::Literal(_) => {}
        Expr::Call(call) => call.target.as_deref().into_iter().chain(&call.args).for_each(visit),
        Expr::Comprehension(looped) => {
            let parts = [
                &looped.iter_range,
                &looped.accu_init,
                &looped.loop_cond,
                &looped.loop_step,
                &looped.result,
            ];
            parts.into_iter().for_each(visit);
        }
        Expr::List(list) => list.elements.iter().for_each(visit),
        Expr::Map(map) => map.entries.iter().for_each(|entry| entry_parts(&entry.expr, visit)),
        Expr::Select(select) => visit(&select.operand),
        Expr::Struct(made) => made.entries.iter().for_each(|entry| entry_parts(&entry.expr, visit)),
    }
}

fn entry_parts(entry: &EntryExpr, visit: &mut dyn FnMut(&IdedExpr)) {
    match entry {
        EntryExpr::StructField(field) => visit(&field.value),
        EntryExpr::MapEntry(entry) => {
            visit(&entry.key);
            visit(&entry.value);
        }
    }
}
