//! The framework's objectives with their questions (`objectives.toml`), answered as far as the installation can.

use rempart_dependence_report::facts::Text;
use serde::Deserialize;

use super::answers::{InstallationQuery, answer};
use super::evidence::Evidence;
use super::{Answer, Objective};
use crate::plumbing::failure::{Failure, Result};

const QUESTIONS: &str = include_str!("objectives.toml");

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ObjectivesFile {
    objective: Vec<ObjectiveSpec>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ObjectiveSpec {
    id: String,
    name: Text,
    question: Vec<Question>,
    people: Vec<Text>,
}

#[derive(Deserialize)]
struct Question {
    asks: Text,
    source: String,
    #[serde(flatten)]
    answered: AnswerSource,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum AnswerSource {
    Answer(Text),
    /// Instructions for finding the answer.
    Unknown(Text),
    Asked(InstallationQuery),
}

pub(super) fn all(evidence: &Evidence) -> Result<Vec<Objective>> {
    let file: ObjectivesFile =
        toml::from_str(QUESTIONS).map_err(|error| Failure::failed(format!("objectives.toml: {error}")))?;
    let to_answer = |question: Question| {
        let (answer, known) = match question.answered {
            AnswerSource::Answer(text) => (text, true),
            AnswerSource::Unknown(text) => (text, false),
            AnswerSource::Asked(query) => match answer(evidence, query) {
                Ok(text) => (text, true),
                Err(hint) => (hint, false),
            },
        };
        Answer { question: question.asks, known, answer, source: question.source }
    };
    let objectives = file.objective.into_iter().map(|asking| Objective {
        id: asking.id,
        name: asking.name,
        answers: asking.question.into_iter().map(to_answer).collect(),
        people: asking.people,
    });
    Ok(objectives.collect())
}
