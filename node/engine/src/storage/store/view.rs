//! The checkpoint and the readers of its files. They are always replaced together.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::super::checkpoint::{Checkpoint, FileMeta, RecordsMeta};
use super::super::files::Files;
use super::super::records::RecordsReader;
use super::super::run::RunReader;
use super::super::sealed::{Sealed, SealedLayer, SealedRecords};
use super::Shared;

#[derive(Debug, Clone)]
pub(super) struct View {
    pub checkpoint: Option<Arc<Checkpoint>>,
    pub sealed: Arc<Sealed>,
}

impl View {
    /// Creates the view of a checkpoint. Files that are also in the view `before` keep their readers and
    /// cached blocks, except `received` files: these may have replaced another file with the same name.
    pub fn new(
        files: &Files,
        checkpoint: Option<Arc<Checkpoint>>,
        before: Option<&Self>,
        received: &BTreeSet<String>,
    ) -> Self {
        let mut runs: HashMap<&str, &Arc<RunReader>> = HashMap::new();
        let mut records: HashMap<&str, &Arc<RecordsReader>> = HashMap::new();
        if let Some(Self { sealed, .. }) = before {
            runs.extend(sealed.runs().map(|reader| (reader.path(), reader)));
            records.extend(sealed.records().map(|reader| (reader.path(), reader)));
        }
        for name in received {
            runs.remove(name.as_str());
            records.remove(name.as_str());
        }
        let run_reader = |FileMeta { name, bytes, .. }: &FileMeta| {
            let reader = runs.get(name.as_str()).map(|reader| Arc::clone(reader));
            reader.unwrap_or_else(|| Arc::new(RunReader::new(files, name, *bytes)))
        };
        let mut sealed = Sealed::default();
        if let Some(checkpoint) = &checkpoint {
            sealed.seal = checkpoint.seal;
            sealed.key_runs = checkpoint.key_runs.iter().map(run_reader).collect();
            sealed.trace_runs = checkpoint.trace_runs().iter().map(run_reader).collect();
            sealed.untraced = checkpoint.traces.as_ref().map(|traces| traces.untraced.clone());
            let mut metas = checkpoint.records.iter().peekable();
            for run in &checkpoint.runs {
                let mut layer = SealedLayer {
                    positions: run.positions.clone(),
                    run: run_reader(&run.file),
                    records: Vec::new(),
                };
                let in_layer =
                    |positions: &std::ops::Range<u64>| positions.end <= run.positions.end;
                while let Some(meta) = metas.next_if(|meta| in_layer(&meta.positions)) {
                    let reader =
                        records.get(meta.file.name.as_str()).map(|reader| Arc::clone(reader));
                    layer.records.push(SealedRecords {
                        positions: meta.positions.clone(),
                        last_epoch_us: *meta.epochs_us.end(),
                        reader: reader.unwrap_or_else(|| Arc::new(RecordsReader::of(files, meta))),
                    });
                }
                sealed.layers.push(layer);
            }
        }
        Self { checkpoint, sealed: Arc::new(sealed) }
    }
}

/// Readers for merges and reclaims. They share a file with the view, if that has it, but do not prevent its removal.
impl Shared {
    pub(super) fn run_reader(&self, file: &FileMeta) -> RunReader {
        let sealed = Arc::clone(&self.view.read().sealed);
        match sealed.runs().find(|run| run.path() == file.name) {
            Some(run) => run.share(),
            None => RunReader::new(&self.files, &file.name, file.bytes),
        }
    }

    pub(super) fn records_reader(&self, meta: &RecordsMeta) -> RecordsReader {
        let sealed = Arc::clone(&self.view.read().sealed);
        let start = meta.positions.start;
        let layer = sealed.layers.iter().find(|layer| layer.positions.contains(&start));
        let files = layer.map_or(&[][..], |layer| &layer.records);
        match files.get(files.partition_point(|file| file.positions.start < start)) {
            Some(file) if file.reader.path() == meta.file.name => file.reader.share(),
            _ => RecordsReader::of(&self.files, meta),
        }
    }
}
