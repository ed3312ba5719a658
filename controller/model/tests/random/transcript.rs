//! Records everything that the model decides and shows during a test, so that two commits can be compared.
//!
//! If `MODEL_TRANSCRIPTS` names a directory, each test writes a file there. The unit tests share this module.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::Path;

use serde_json::json;

use super::model::{ApplyResult, Refusal, State, ViewOptions, view, workflow};

/// In a larger state, only the changed resources are rendered.
const MAX_RENDERED: usize = 200;

/// A file, with the last text that was written about each subject.
struct Transcript {
    file: File,
    last: BTreeMap<String, String>,
}

thread_local! {
    static TRANSCRIPT: RefCell<Option<Transcript>> = RefCell::new(std::env::var_os("MODEL_TRANSCRIPTS").map(|directory| {
        let file = File::create(Path::new(&directory).join(std::thread::current().name().unwrap())).unwrap();
        Transcript { file, last: BTreeMap::new() }
    }));
}

impl Transcript {
    fn write(&mut self, subject: String, text: String) {
        if self.last.get(&subject) != Some(&text) {
            self.file.write_all(format!("{subject} {text}\n").as_bytes()).unwrap();
            self.last.insert(subject, text);
        }
    }
}

/// Records an entry's answer, the stored bytes, the watchers that it wakes, and the views of tenants and operators.
pub(crate) fn record_entry(state: &State, applied: &ApplyResult) {
    TRANSCRIPT.with_borrow_mut(|transcript| {
        let Some(transcript) = transcript else { return };
        transcript.write("entry".into(), json!([state.core(), applied.outcome.as_ref().err()]).to_string());
        for change in &applied.changes {
            transcript.write(
                "change".into(),
                json!([change.urn, change.after, state.dependents_of(change)]).to_string(),
            );
        }
        let changed = applied.changes.iter().flat_map(|change| &change.after);
        let is_small = state.objects().nth(MAX_RENDERED).is_none();
        for object in if is_small { Vec::from_iter(state.objects()) } else { changed.collect() } {
            let views = [false, true].map(|operator| {
                view(
                    state,
                    object,
                    ViewOptions {
                        public_url: "",
                        providers: &[],
                        verb: "GET",
                        operator,
                        verdicts: None,
                        reader: None,
                    },
                )
            });
            transcript.write(object.urn.to_string(), serde_json::to_string(&views).unwrap());
        }
    });
}

pub(crate) fn record_plan(plan: &Result<workflow::Planned, Refusal>) {
    TRANSCRIPT.with_borrow_mut(|transcript| {
        let Some(transcript) = transcript else { return };
        let plan = plan.as_ref().map(|plan| {
            let warnings = Vec::from_iter(
                plan.warnings.iter().map(|own| json!({"message": own.as_str(), "messageId": own.id()})),
            );
            (&plan.batch, &plan.changes, warnings)
        });
        transcript.write("plan".into(), json!(plan).to_string());
    });
}
