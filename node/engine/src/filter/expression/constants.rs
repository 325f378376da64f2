//! Evaluates the parts of an expression that do not depend on an event, when it is compiled.

use std::sync::Arc;

use cel::common::ast::{Expr, IdedExpr};
use cel::common::value::{CowVal, Val};
use cel::context::VariableResolver;
use cel::{Context, ExecutionError, Value};

use super::environment::ENVIRONMENT;
use super::meter::Meter;
use super::program::describe;
use super::tree;
use super::values::METER;
use crate::limits;

/// Evaluates the constants of one expression. Together they have the steps of one evaluation.
pub(super) struct Constants(Meter);

impl Constants {
    pub fn new() -> Self {
        Self(Meter::new(limits::EXPRESSION_STEPS_MAX))
    }

    /// Why an instrumented expression fails for every event. `None`: it does not, or it depends on a variable.
    pub fn failure(&self, expr: &IdedExpr, text: &str) -> Option<String> {
        if !is_constant(expr) {
            return None;
        }
        let error =
            Value::resolve_val(expr, &self.context()).err().filter(|_| !self.0.exhausted())?;
        Some(match &error {
            // The message contains no value of an event.
            ExecutionError::FunctionError { message, .. } => {
                format!("{}: {message:.200}", describe(&error, text))
            }
            _ => describe(&error, text),
        })
    }

    /// Examines the value of an instrumented expression. `None`: it fails, or depends on a variable.
    pub fn evaluate<T>(&self, expr: &IdedExpr, examine: impl FnOnce(&dyn Val) -> T) -> Option<T> {
        let context = is_constant(expr).then(|| self.context())?;
        Value::resolve_val(expr, &context).ok().map(|value| examine(value.as_ref()))
    }

    fn context(&self) -> Context<'_, '_> {
        let mut context = Context::with_env(Arc::clone(&ENVIRONMENT));
        context.set_variable_resolver(self);
        context
    }
}

impl VariableResolver for Constants {
    fn resolve<'b>(&'b self, name: &str) -> Option<CowVal<'b, 'b>> {
        if name == METER { Some(CowVal::Borrowed(&self.0)) } else { None }
    }
}

fn is_constant(expr: &IdedExpr) -> bool {
    let mut constant = !matches!(&expr.expr, Expr::Ident(name) if name != METER);
    tree::for_each_child(expr, &mut |child| constant = constant && is_constant(child));
    constant
}
