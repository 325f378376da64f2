//! Reads of the events that name an id as their cause or correlation, by the indexes of these ids. They read no other
//! record, except those that contain such an event besides others.

use uuid::Uuid;

use super::StateReader;
use super::all::AllRead;
use crate::engine::candidates::Wanted;
use crate::engine::error::ReadError;
use crate::engine::layer::Posting;
use crate::engine::page::{Page, RecordedEvent};
use crate::engine::page_work::PageWork;
use crate::engine::query::QueryItem;
use crate::engine::select::{HasKey, Select, SelectError, any_of};

/// Finds the events that name an id: the effects of a cause, or the events of a correlation.
#[derive(Debug, Clone)]
pub struct Referrers {
    field: Field,
    /// The id as events may contain it, without duplicates.
    forms: Vec<String>,
}

/// The field of an event that contains the id.
#[derive(Debug, Clone, Copy)]
enum Field {
    Causation,
    Correlation,
}

impl Referrers {
    /// The events whose cause has this id. A UUID also matches in other spellings, and any other text also matches the
    /// UUIDv5 that stands for it.
    pub fn of_cause(id: &str) -> Self {
        Self { field: Field::Causation, forms: forms(id) }
    }

    /// The events whose correlation has this id, which matches as in [`Self::of_cause`].
    pub fn of_correlation(id: &str) -> Self {
        Self { field: Field::Correlation, forms: forms(id) }
    }

    fn posting<'a>(&self, form: &'a str) -> Posting<'a> {
        match self.field {
            Field::Causation => Posting::Causation(form),
            Field::Correlation => Posting::Correlation(form),
        }
    }
}

impl Select for Referrers {
    fn candidates(&self) -> Option<&[QueryItem]> {
        None
    }

    fn selects_by_keys(&self, _stream_id: Option<&str>, has_key: &HasKey<'_>) -> Option<bool> {
        any_of(self.forms.iter().map(|form| has_key(self.posting(form))))
    }

    fn evaluate(&self, event: &RecordedEvent, _work: &mut PageWork) -> Result<bool, SelectError> {
        let event = event.event();
        let id = match self.field {
            Field::Causation => event.causation_id,
            Field::Correlation => event.correlation_id,
        };
        Ok(id.is_some_and(|id| self.forms.iter().any(|form| form == id)))
    }
}

impl StateReader {
    /// A page of the events that name an id, within the bounds of `read`, whose filter is ignored. Like
    /// [`Self::read_all`], a call does bounded work, so a page may be empty although more events follow.
    pub fn referrers(&self, referrers: &Referrers, read: &AllRead<'_>) -> Result<Page, ReadError> {
        self.referrers_within(referrers, read, &mut PageWork::default())
    }

    /// Like [`Self::referrers`], for one of several reads that share the work of a page. It must not be spent yet.
    pub fn referrers_within(
        &self,
        referrers: &Referrers,
        read: &AllRead<'_>,
        work: &mut PageWork,
    ) -> Result<Page, ReadError> {
        let postings: Vec<_> = referrers.forms.iter().map(|form| referrers.posting(form)).collect();
        let read = AllRead { select: Some(referrers), ..*read };
        let page = self.read_wanted(&read, Wanted::Postings(&postings), work)?;
        self.find_traces(&read, Wanted::Postings(&postings), None, false)?;
        Ok(page)
    }
}

/// The forms in which events may contain an id. Events that were stored before feature level 3 have a UUID as the
/// caller wrote it. Of those, mixed upper and lower case is found only in the spelling of `id`.
fn forms(id: &str) -> Vec<String> {
    let mut forms = vec![id.to_owned()];
    if let Ok(uuid) = Uuid::try_parse(id) {
        let (plain, simple) = (uuid.hyphenated(), uuid.simple());
        let (braced, urn) = (uuid.braced(), uuid.urn());
        forms.extend([format!("{plain:x}"), format!("{plain:X}")]);
        forms.extend([format!("{simple:x}"), format!("{simple:X}")]);
        forms.extend([format!("{braced:x}"), format!("{braced:X}")]);
        forms.extend([format!("{urn:x}"), format!("{urn:X}")]);
    } else {
        forms.push(reckon_api::foreign_event_id(id).to_string());
    }
    forms.sort_unstable();
    forms.dedup();
    forms
}
