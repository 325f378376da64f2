//! Compiled filters.

use std::sync::LazyLock;

use memchr::{memchr, memmem};
use reckon_api::v1;

use super::candidates::{candidates, common_name, stream_prefix};
use super::error::{FilterError, Limit};
use super::expression::{EventValues, OverBudget};
use super::failures::Failures;
use super::term::{Condition, Term};
use crate::engine::{HasKey, PageWork, QueryItem, RecordedEvent, Select, SelectError, all_of};
use crate::limits;

const TERMS: Limit = Limit { name: "filter_terms_max", maximum: limits::FILTER_TERMS_MAX };

/// Every JSON object in UTF-16 that has a field contains these bytes, in both byte orders.
static UTF16_COLON: LazyLock<memmem::Finder<'static>> =
    LazyLock::new(|| memmem::Finder::new(b"\0:\0"));

/// Selects the events for which every term holds.
#[derive(Debug)]
pub struct Filter {
    /// The cheapest terms first.
    terms: Vec<Term>,
    candidates: Option<Vec<QueryItem>>,
    stream_prefix: String,
    /// Bytes that every selected event contains.
    needle: Option<memmem::Finder<'static>>,
    /// Bytes that every selected event contains, unless it has a backslash or is UTF-16. Other JSON contains
    /// strings verbatim.
    json_needle: Option<memmem::Finder<'static>>,
    /// The fields of the data that the terms read. `None`: they may read all.
    data_fields: Option<Vec<String>>,
    failures: Failures,
}

impl Filter {
    /// Compiles a filter from a request. Errors name fields like `filter.terms[2].stream_regex`. A filter without
    /// terms selects every event.
    pub fn compile(filter: &v1::Filter) -> Result<Self, FilterError> {
        Self::terms(filter).map(Self::of)
    }

    /// Compiles the terms of a filter from a request.
    pub(crate) fn terms(filter: &v1::Filter) -> Result<Vec<Term>, FilterError> {
        TERMS.check("filter.terms", filter.terms.len(), "terms (send several requests)")?;
        let terms = filter.terms.iter().enumerate();
        terms.map(|(index, term)| Term::compile(&format!("filter.terms[{index}]"), term)).collect()
    }

    /// Selects the events for which all of these terms hold.
    pub(crate) fn of(mut terms: Vec<Term>) -> Self {
        terms.sort_by_key(|term| term.condition.cost_rank());
        let candidates = candidates(&terms);
        let finder = |name: &str| memmem::Finder::new(name).into_owned();
        let needle = candidates.as_deref().and_then(common_name).map(finder);
        let positive = terms.iter().filter(|term| !term.negate);
        let strings = positive.filter_map(|term| term.condition.json_string());
        // The evaluation reads invalid UTF-8 as this character, so the event's bytes may lack it.
        let verbatim = strings.filter(|(_, string)| !string.contains(char::REPLACEMENT_CHARACTER));
        let string = verbatim.max_by_key(|(selectivity, string)| (*selectivity, string.len()));
        let json_needle = string.map(|(_, string)| finder(&string));
        let (stream_prefix, failures) = (stream_prefix(&terms), Failures::default());
        let fields: Option<Vec<_>> =
            terms.iter().map(|term| term.condition.data_fields()).collect();
        let data_fields =
            fields.map(|it| it.concat()).filter(|it| it.len() <= limits::FILTER_DATA_FIELDS_MAX);
        Self { terms, candidates, stream_prefix, needle, json_needle, data_fields, failures }
    }

    /// The events since the last call for which an expression could not be evaluated. `None`: there are none.
    pub fn take_failures(&self) -> Option<v1::FilterFailures> {
        self.failures.take()
    }

    /// The number of events with erased data for which an expression could not be evaluated so far.
    pub fn erased_failures(&self) -> u64 {
        self.failures.erased()
    }

    /// Like [`Self::take_failures`], but the count continues.
    pub(crate) fn failures(&self) -> Option<v1::FilterFailures> {
        self.failures.peek()
    }

    /// Whether the filter has no terms, so that it selects every event.
    pub(crate) fn is_empty(&self) -> bool {
        self.terms.is_empty()
    }

    /// Whether the filter selects every event of a stream, or none. `None`: it depends on the event.
    pub(crate) fn selects_stream(&self, stream_id: &str) -> Option<bool> {
        let mut selects = Some(true);
        for term in &self.terms {
            match term.condition.holds_for_stream(stream_id) {
                Some(holds) if holds == term.negate => return Some(false),
                Some(_) => {}
                None => selects = None,
            }
        }
        selects
    }

    /// The types that the filter selects, if it has no other term.
    pub fn only_types(&self) -> Option<&[String]> {
        match self.terms.as_slice() {
            [Term { negate: false, condition: Condition::Types(types) }] => Some(types),
            _ => None,
        }
    }

    /// Whether the filter parses JSON, which takes time in proportion to the size of the event.
    pub fn parses_json(&self) -> bool {
        self.terms.iter().any(|term| term.condition.parses_json())
    }
}

impl Select for Filter {
    fn candidates(&self) -> Option<&[QueryItem]> {
        self.candidates.as_deref()
    }

    fn stream_prefix(&self) -> &str {
        &self.stream_prefix
    }

    fn common_name(&self) -> Option<&memmem::Finder<'static>> {
        self.needle.as_ref()
    }

    fn rules_out_stream(&self, stream_id: &str) -> bool {
        self.selects_stream(stream_id) == Some(false)
    }

    fn rules_out(&self, event: &[u8]) -> bool {
        let lacks = |needle: &memmem::Finder<'_>| needle.find(event).is_none();
        self.needle.as_ref().is_some_and(lacks)
            || self.json_needle.as_ref().is_some_and(lacks)
                && memchr(b'\\', event).is_none()
                && UTF16_COLON.find(event).is_none()
    }

    fn selects_by_keys(&self, stream_id: Option<&str>, has_key: &HasKey<'_>) -> Option<bool> {
        all_of(self.terms.iter().map(|term| term.holds_by_keys(stream_id, has_key)))
    }

    fn evaluate(&self, event: &RecordedEvent, work: &mut PageWork) -> Result<bool, SelectError> {
        if self.terms.is_empty() {
            return Ok(true);
        }
        let view = event.event();
        let values = EventValues::with_data_fields(event, &view, self.data_fields.as_deref());
        let mut results = self.terms.iter().map(|it| it.holds(event.stream_id(), &view, &values));
        let holds = results.find(|holds| !matches!(holds, Ok(true))).unwrap_or(Ok(true));
        work.add_steps(values.steps());
        let holds = holds.map_err(|OverBudget { steps_max }| SelectError::TooCostly {
            position: event.position,
            steps_max,
        })?;
        if let Some(failure) = values.failure.get() {
            self.failures.count(event, *failure);
        }
        Ok(holds)
    }
}
