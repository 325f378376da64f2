//! Converts the tree of an expression into one that can be evaluated safely. Checks names and types, and inserts
//! calls that charge steps before everything whose cost depends on data.
//!
//! The evaluation of every node costs about the same, with these exceptions: values that operators compare, add, copy
//! or put into an error; arguments of functions; elements of new lists and maps; and the range of a loop, together
//! with the nodes of all its iterations. Each exception is charged with one pass over the value. Values that are
//! small by their type are exempt, and so are values that were just created from charged ones. So the number of steps
//! bounds the time and memory of an evaluation, for every expression and event.

use std::collections::BTreeSet;

use cel::common::ast::{
    CallExpr, ComprehensionExpr, EntryExpr, Expr, IdedExpr, LiteralValue, MapExpr, SelectExpr,
    operators,
};

use super::ExpressionError;
use super::arithmetic::{self, DOUBLE, WHOLE};
use super::constants::Constants;
use super::environment::{CHARGE, KEY, RANGE, RegexValue, SEARCH};
use super::extended;
use super::functions::{self, CallError, DEFAULT, Dialect, MATCHES, NAMESPACE, TYPE_NAMES};
use super::ids;
use super::parse::{Parsed, is_ident};
use super::time;
use super::tree;
use super::types::{self, StaticType};
use super::values::{EVENT, FIELDS, METER, REGEX};
use crate::filter::regular_expression;
use crate::limits;

/// An expression that can be evaluated safely.
#[derive(Debug)]
pub(super) struct Instrumented {
    pub root: IdedExpr,
    pub result_type: StaticType,
    pub regexes: Vec<RegexValue>,
    /// The fields of the event that it uses, such as `data`.
    pub variables: BTreeSet<&'static str>,
    /// The first constant that cannot be evaluated. New expressions are refused for it; stored ones must still run.
    pub invalid_constant: Option<ExpressionError>,
}

/// Checks an expression, and inserts the calls that charge steps.
pub(super) fn instrument(
    mut parsed: Parsed,
    dialect: Dialect,
) -> Result<Instrumented, ExpressionError> {
    let root = std::mem::take(&mut parsed.root);
    let mut instrumenter = Instrumenter {
        parsed,
        dialect,
        scopes: Vec::new(),
        regexes: Vec::new(),
        variables: BTreeSet::new(),
        constants: Constants::new(),
        invalid_constant: None,
    };
    let (root, result_type) = instrumenter.instrument_expr(root)?;
    Ok(Instrumented {
        root,
        result_type,
        regexes: instrumenter.regexes,
        variables: instrumenter.variables,
        invalid_constant: instrumenter.invalid_constant,
    })
}

struct Instrumenter {
    /// The parsed expression, whose root was moved out.
    parsed: Parsed,
    dialect: Dialect,
    /// The variables of the enclosing loops, and their types.
    scopes: Vec<(String, StaticType)>,
    regexes: Vec<RegexValue>,
    variables: BTreeSet<&'static str>,
    constants: Constants,
    invalid_constant: Option<ExpressionError>,
}

pub(super) type Typed = (IdedExpr, StaticType);

impl Instrumenter {
    fn instrument_expr(&mut self, expr: IdedExpr) -> Result<Typed, ExpressionError> {
        let id = expr.id;
        let (expr, result_type) = match expr.expr {
            Expr::Literal(literal) => {
                let result_type = StaticType::of_literal(&literal);
                (Expr::Literal(literal), result_type)
            }
            Expr::Ident(name) => {
                let result_type = self.identifier_type(id, &name)?;
                (Expr::Ident(name), result_type)
            }
            Expr::Select(select) => self.instrument_select(id, select)?,
            Expr::Call(call) => self.instrument_call(id, call)?,
            Expr::List(mut list) => {
                let elements = std::mem::take(&mut list.elements);
                list.elements = elements
                    .into_iter()
                    .map(|element| self.instrument_expr(element).map(with_charge))
                    .collect::<Result<_, _>>()?;
                (Expr::List(list), StaticType::List)
            }
            Expr::Map(map) => (self.instrument_map(map)?, StaticType::Map),
            Expr::Comprehension(looped) => self.instrument_comprehension(*looped)?,
            Expr::Struct(made) => {
                let name = made.type_name;
                let offset = self.parsed.name_offset(id, &name);
                let reason = format!("creates a {name}, but message types are not supported");
                return Err(ExpressionError::invalid(offset, reason));
            }
            Expr::Unspecified => return Err(self.invalid(id, "is not a valid expression")),
        };
        let mut expr = IdedExpr { id, expr };
        self.check_constant(&mut expr);
        Ok((expr, result_type))
    }

    /// Records the first constant that cannot be evaluated.
    fn check_constant(&mut self, expr: &mut IdedExpr) {
        let Some(why) = self.constants.failure(expr, self.parsed.text()) else { return };
        let reason = format!("has a constant that cannot be evaluated: {why}");
        let error = self.invalid(expr.id, reason);
        self.invalid_constant.get_or_insert(error);
        // A stored expression keeps the meaning that it had when it was accepted.
        if let Expr::Call(call) = &mut expr.expr
            && call.func_name == time::DURATION
        {
            "duration".clone_into(&mut call.func_name);
        }
    }

    fn identifier_type(&self, id: u64, name: &str) -> Result<StaticType, ExpressionError> {
        if let Some(result_type) = self.variable_type(name) {
            return Ok(result_type);
        }
        if TYPE_NAMES.contains(&name) {
            return Ok(StaticType::Type);
        }
        Err(if name == EVENT {
            self.invalid(id, "uses event as a whole; use its fields, such as event.event_type")
        } else {
            self.invalid(
                id,
                format!("refers to {name}, which does not exist; the only variable is event"),
            )
        })
    }

    fn variable_type(&self, name: &str) -> Option<StaticType> {
        self.scopes
            .iter()
            .rev()
            .find(|(scoped, _)| scoped == name)
            .map(|&(_, result_type)| result_type)
    }

    fn instrument_select(
        &mut self,
        id: u64,
        select: SelectExpr,
    ) -> Result<(Expr, StaticType), ExpressionError> {
        let SelectExpr { operand, field, test } = select;
        if is_ident(&operand, EVENT) && self.variable_type(EVENT).is_none() {
            let result_type = self.event_field_type(id, &field)?;
            return Ok(if test {
                // An event has all fields. An optional field without a value is null.
                (Expr::Literal(LiteralValue::Boolean(true.into())), StaticType::Bool)
            } else {
                (Expr::Select(SelectExpr { operand, field, test }), result_type)
            });
        }
        let (operand, of) = self.instrument_expr(*operand)?;
        if !of.may_be(StaticType::Map) {
            return Err(
                self.invalid(id, format!("reads the field {field} of a value of type {of}"))
            );
        }
        let result_type = if test { StaticType::Bool } else { StaticType::Dyn };
        Ok((Expr::Select(SelectExpr { operand: Box::new(operand), field, test }), result_type))
    }

    fn event_field_type(&mut self, id: u64, field: &str) -> Result<StaticType, ExpressionError> {
        let Some((name, result_type)) = FIELDS.iter().find(|(name, _)| *name == field) else {
            let names = FIELDS.map(|(name, _)| name).join(", ");
            let reason = format!("refers to event.{field}, but an event has: {names}");
            return Err(self.invalid(id, reason));
        };
        self.variables.insert(name);
        Ok(*result_type)
    }

    fn instrument_call(
        &mut self,
        id: u64,
        call: CallExpr,
    ) -> Result<(Expr, StaticType), ExpressionError> {
        let CallExpr { func_name: name, target, args } = call;
        match (target, args.len()) {
            (None, 3) if name == operators::CONDITIONAL => self.instrument_conditional(args),
            (None, 2) if is_logical(&name) => {
                let args = args
                    .into_iter()
                    .map(|arg| self.instrument_condition(arg))
                    .collect::<Result<_, _>>()?;
                Ok((operator(name, args), StaticType::Bool))
            }
            (None, 2) if name == operators::INDEX => self.instrument_index(id, args),
            (None, 1 | 2) if is_operator(&name) => self.instrument_operator(id, name, args),
            (Some(target), _) if is_ident(&target, NAMESPACE) => {
                // The library treats such a call as a call of the namespace's function, even if a variable has that
                // name.
                self.instrument_function(id, &format!("{NAMESPACE}.{name}"), None, args)
            }
            (Some(target), _) if is_ident(&target, "strings") && name == "quote" => {
                self.instrument_function(id, "strings.quote", None, args)
            }
            (target, _) => self.instrument_function(id, &name, target.map(|target| *target), args),
        }
    }

    fn instrument_conditional(
        &mut self,
        args: Vec<IdedExpr>,
    ) -> Result<(Expr, StaticType), ExpressionError> {
        let mut args = args.into_iter();
        let (Some(condition), Some(then), Some(otherwise)) =
            (args.next(), args.next(), args.next())
        else {
            return Err(ExpressionError::invalid(0, "is not a valid expression"));
        };
        let condition = self.instrument_condition(condition)?;
        let (then, result_type) = self.instrument_expr(then)?;
        let (otherwise, otherwise_type) = self.instrument_expr(otherwise)?;
        let result_type = if result_type == otherwise_type { result_type } else { StaticType::Dyn };
        Ok((
            operator(operators::CONDITIONAL.to_owned(), vec![condition, then, otherwise]),
            result_type,
        ))
    }

    /// An expression that must be a bool.
    fn instrument_condition(&mut self, expr: IdedExpr) -> Result<IdedExpr, ExpressionError> {
        let id = expr.id;
        let (expr, result_type) = self.instrument_expr(expr)?;
        if result_type.may_be(StaticType::Bool) {
            Ok(expr)
        } else {
            Err(self.invalid(
                id,
                format!("uses a value of type {result_type} as a condition, must be bool"),
            ))
        }
    }

    fn instrument_index(
        &mut self,
        id: u64,
        args: Vec<IdedExpr>,
    ) -> Result<(Expr, StaticType), ExpressionError> {
        let mut typed = Vec::with_capacity(2);
        for arg in args {
            typed.push(self.instrument_expr(arg)?);
        }
        let [(container, of), (key, by)] = exactly_two(typed)?;
        let by_position = by.may_be(StaticType::Int) || by == StaticType::Uint;
        let by_key = by_position || matches!(by, StaticType::String | StaticType::Bool);
        let fits = match of {
            StaticType::List => by_position,
            StaticType::Map | StaticType::Dyn => by_key,
            _ => false,
        };
        if !fits {
            return Err(self.invalid(
                id,
                format!("uses a value of type {by} as an index of a value of type {of}"),
            ));
        }
        let is_valid = is_exempt(&key, by) && by != StaticType::Number;
        let key = if is_valid { key } else { charging_call(KEY, vec![key]) };
        Ok((operator(operators::INDEX.to_owned(), vec![container, key]), StaticType::Dyn))
    }

    fn instrument_operator(
        &mut self,
        id: u64,
        name: String,
        args: Vec<IdedExpr>,
    ) -> Result<(Expr, StaticType), ExpressionError> {
        let mut typed = Vec::with_capacity(2);
        for arg in args {
            typed.push(self.instrument_expr(arg)?);
        }
        if let [(_, left), (_, right)] = typed.as_slice()
            && let Some((_, function, _)) = arithmetic::OPERATORS.iter().find(|it| it.0 == name)
            && let Some(result_type) = types::mixed_arithmetic(*left, *right)
        {
            let args = typed.into_iter().map(with_charge).collect();
            return Ok((operator((*function).to_owned(), args), result_type));
        }
        let result_type = match typed.as_slice() {
            [(_, operand)] => types::unary(&name, *operand),
            [(_, left), (_, right)] => types::binary(&name, *left, *right),
            _ => None,
        };
        let Some(result_type) = result_type else {
            let operands: Vec<&str> =
                typed.iter().map(|(_, result_type)| result_type.as_str()).collect();
            let symbol = name.trim_matches(['_', '@']);
            let reason = format!("uses {symbol} with {}", operands.join(" and "));
            return Err(self.invalid(id, reason));
        };
        let is_equality = name == operators::EQUALS || name == operators::NOT_EQUALS;
        if (is_equality || name == operators::IN) && self.variable_type(EVENT).is_none() {
            ids::respell_literals(&mut typed);
        }
        // Equality returns no errors, and reads at most as much as the smaller side has.
        let args = if is_equality
            && typed.iter().any(|(expr, result_type)| is_exempt(expr, *result_type))
        {
            typed.into_iter().map(|(expr, _)| expr).collect()
        } else {
            typed.into_iter().map(with_charge).collect()
        };
        Ok((operator(name, args), result_type))
    }

    fn instrument_function(
        &mut self,
        id: u64,
        name: &str,
        target: Option<IdedExpr>,
        mut args: Vec<IdedExpr>,
    ) -> Result<(Expr, StaticType), ExpressionError> {
        let member = target.is_some();
        args.splice(0..0, target);
        let mut typed = Vec::with_capacity(args.len());
        for arg in args {
            typed.push(self.instrument_expr(arg)?);
        }
        let argument_types: Vec<StaticType> =
            typed.iter().map(|&(_, result_type)| result_type).collect();
        let function =
            functions::find(self.dialect, name, member, &argument_types).map_err(|error| {
                let written = functions::as_written(name);
                let reason = match error {
                    CallError::Unknown => format!("calls {written}, which does not exist"),
                    CallError::Mismatched => {
                        let names: Vec<&str> =
                            argument_types.iter().map(|argument| argument.as_str()).collect();
                        format!("calls {written} with {}", names.join(", "))
                    }
                };
                let last_part = written.rsplit('.').next().unwrap_or(written);
                ExpressionError::invalid(self.parsed.name_offset(id, last_part), reason)
            })?;
        let result_type = function.result;
        if function.name == MATCHES {
            return Ok((self.compile_search(id, typed)?, result_type));
        }
        if function.name == DEFAULT {
            let sees_event = self.variable_type(EVENT).is_none();
            return Ok((extended::default_call(exactly_two(typed)?, sees_event), result_type));
        }
        let args = typed.into_iter().zip(function.arguments).map(as_argument).collect();
        let call = match name {
            "duration" => operator(time::DURATION.to_owned(), args),
            "timestamp" => {
                wrapped(time::UTC, IdedExpr { id: 0, expr: extended::call(name, member, args) })
                    .expr
            }
            _ => extended::call(name, member, args),
        };
        Ok((call, result_type))
    }

    /// Compiles the regular expression once. The library would compile it in every evaluation.
    fn compile_search(&mut self, id: u64, typed: Vec<Typed>) -> Result<Expr, ExpressionError> {
        let [(text, _), (pattern, _)] = exactly_two(typed)?;
        let Expr::Literal(LiteralValue::String(pattern_text)) = &pattern.expr else {
            let id = if pattern.id == 0 { id } else { pattern.id };
            return Err(self.invalid(id, "has a regular expression that is not a string literal"));
        };
        let regex = regular_expression::compile(pattern_text.inner()).map_err(|invalid| {
            // The offset within the literal is not known, because the literal may contain escapes.
            self.invalid(pattern.id, format!("has a regular expression that {}", invalid.reason))
        })?;
        let number = self.regexes.len();
        if number == limits::EXPRESSION_REGEXES_MAX {
            return Err(ExpressionError::LimitExceeded {
                limit: "expression_regexes_max",
                value: number + 1,
                maximum: number,
                unit: "regular expressions",
            });
        }
        self.regexes.push(RegexValue(regex));
        Ok(charging_call(SEARCH, vec![text, ident(format!("{REGEX}{number}"))]).expr)
    }

    fn instrument_map(&mut self, mut map: MapExpr) -> Result<Expr, ExpressionError> {
        for entry in &mut map.entries {
            if let EntryExpr::MapEntry(entry) = &mut entry.expr {
                let (key, result_type) = self.instrument_expr(std::mem::take(&mut entry.key))?;
                entry.key =
                    if is_exempt(&key, result_type) { key } else { charging_call(KEY, vec![key]) };
                entry.value = with_charge(self.instrument_expr(std::mem::take(&mut entry.value))?);
            }
        }
        Ok(Expr::Map(map))
    }

    fn instrument_comprehension(
        &mut self,
        looped: ComprehensionExpr,
    ) -> Result<(Expr, StaticType), ExpressionError> {
        let range_id = looped.iter_range.id;
        let (range, range_type) = self.instrument_expr(looped.iter_range)?;
        if !range_type.may_be(StaticType::List) && !range_type.may_be(StaticType::Map) {
            return Err(self.invalid(
                range_id,
                format!("loops over a value of type {range_type}, must be a list or a map"),
            ));
        }
        let (accu_init, accumulates) = self.instrument_expr(looped.accu_init)?;
        let outer_scopes = self.scopes.len();
        self.scopes.push((looped.iter_var.clone(), StaticType::Dyn));
        self.scopes.push((looped.accu_var.clone(), accumulates));
        let (loop_cond, _) = self.instrument_expr(looped.loop_cond)?;
        let (loop_step, _) = self.instrument_expr(looped.loop_step)?;
        let (result, result_type) = self.instrument_expr(looped.result)?;
        self.scopes.truncate(outer_scopes);

        let mut steps = (tree::size(&loop_cond).nodes + tree::size(&loop_step).nodes) as u64;
        if self.dialect == Dialect::Extended {
            steps += tree::literal_steps(&loop_step);
        }
        let steps = i64::try_from(steps).unwrap_or(i64::MAX);
        let steps = IdedExpr { id: 0, expr: Expr::Literal(LiteralValue::Int(steps.into())) };
        let instrumented = ComprehensionExpr {
            iter_range: charging_call(RANGE, vec![steps, range]),
            accu_init,
            loop_cond,
            loop_step,
            result,
            ..looped
        };
        Ok((Expr::Comprehension(Box::new(instrumented)), result_type))
    }

    fn invalid(&self, id: u64, reason: impl Into<String>) -> ExpressionError {
        ExpressionError::invalid(self.parsed.offset(id), reason)
    }
}

fn is_logical(name: &str) -> bool {
    name == operators::LOGICAL_AND || name == operators::LOGICAL_OR
}

/// Whether the parser uses this name for an operator. An expression cannot contain such a name.
fn is_operator(name: &str) -> bool {
    matches!(
        name,
        operators::ADD
            | operators::SUBSTRACT
            | operators::MULTIPLY
            | operators::DIVIDE
            | operators::MODULO
            | operators::EQUALS
            | operators::NOT_EQUALS
            | operators::LESS
            | operators::LESS_EQUALS
            | operators::GREATER
            | operators::GREATER_EQUALS
            | operators::IN
            | operators::LOGICAL_NOT
            | operators::NEGATE
            | operators::NOT_STRICTLY_FALSE
    )
}

fn exactly_two(typed: Vec<Typed>) -> Result<[Typed; 2], ExpressionError> {
    typed.try_into().map_err(|_| ExpressionError::invalid(0, "is not a valid expression"))
}

pub(super) fn operator(name: String, args: Vec<IdedExpr>) -> Expr {
    Expr::Call(CallExpr { func_name: name, target: None, args })
}

pub(super) fn ident(name: String) -> IdedExpr {
    IdedExpr { id: 0, expr: Expr::Ident(name) }
}

/// A call of an internal function that charges steps.
pub(super) fn charging_call(function: &str, mut args: Vec<IdedExpr>) -> IdedExpr {
    args.insert(0, ident(METER.to_owned()));
    IdedExpr { id: 0, expr: operator(function.to_owned(), args) }
}

fn wrapped(function: &str, value: IdedExpr) -> IdedExpr {
    IdedExpr { id: 0, expr: operator(function.to_owned(), vec![value]) }
}

/// Charges for an argument. Converts a number from an event if the function takes only the other kind of number.
fn as_argument((typed, allowed): (Typed, &&[StaticType])) -> IdedExpr {
    let is_from_event = typed.1.may_be_any_number();
    let argument = with_charge(typed);
    match (allowed.contains(&StaticType::Int), allowed.contains(&StaticType::Double)) {
        (true, false) if is_from_event => wrapped(WHOLE, argument),
        (false, true) if is_from_event => wrapped(DOUBLE, argument),
        _ => argument,
    }
}

/// Inserts a charge for the value, unless it is exempt.
pub(super) fn with_charge((expr, result_type): Typed) -> IdedExpr {
    if is_exempt(&expr, result_type) { expr } else { charging_call(CHARGE, vec![expr]) }
}

/// Whether no charge is needed: the value is small, or was just created from charged values. Accumulators and lists
/// of loops must also stay as they are, because the library recognises the loops of macros by their shape.
fn is_exempt(expr: &IdedExpr, result_type: StaticType) -> bool {
    result_type.is_scalar()
        || match &expr.expr {
            Expr::Literal(_) | Expr::List(_) | Expr::Map(_) | Expr::Comprehension(_) => true,
            Expr::Ident(name) => name.starts_with('@'),
            _ => false,
        }
}
