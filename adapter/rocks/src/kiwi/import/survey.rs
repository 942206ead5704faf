//! Finds what prevents an adoption, before anything is loaded.

use adapter_api::keyspace::Kind;
use adapter_api::{ImportError, ImportSurvey};
use bytes::Bytes;
use tokio::sync::mpsc;

use super::keys::KeyList;
use super::scan::{Scanner, unreadable};
use super::{KEYS_AT_ONCE, KINDS};

/// The most obstacles that are listed. The rest are counted.
const MAX_LISTED: usize = 1000;

impl Scanner {
    /// The obstacles that can be found without reading values: the `reserved` keys, and vector sets beyond Kiwi's limits.
    pub(super) async fn obstacles(&self, reserved: &[Bytes]) -> Result<Vec<String>, ImportError> {
        let list = |scanner: Self, _, key: Bytes| async move {
            match scanner.number("VCARD", &key).await? {
                0 => Ok(0),
                len => scanner.vector_names(&key, len.unsigned_abs()).await.map(|_| 0),
            }
        };
        Ok([self.examine(&[Kind::VectorSet], list).await?.obstacles, name_reserved(reserved)].concat())
    }

    /// Reads every key.
    pub(super) async fn survey(&self) -> Result<ImportSurvey, ImportError> {
        let measure = |scanner: Self, kind: Kind, key| async move {
            let ((sender, mut pieces), mut bytes) = (mpsc::channel(1), 0);
            let read = scanner.key(kind.into(), &key, sender);
            let count = async {
                while let Some(piece) = pieces.recv().await {
                    bytes += piece.size() as u64;
                }
            };
            let (read, ()) = tokio::join!(read, count);
            read.map(|_| bytes)
        };
        let mut survey = self.examine(&KINDS, measure).await?;
        let all = self.list(None).await?;
        survey.obstacles.extend(name_reserved(&all.reserved));
        survey.obstacles.extend(self.unknown_types(all).await?);
        Ok(survey)
    }

    async fn unknown_types(&self, all: KeyList) -> Result<Vec<String>, ImportError> {
        let (mut known, mut obstacles) = (0, Vec::new());
        for kind in KINDS {
            known += self.list(Some(kind)).await?.remaining;
        }
        if all.remaining > known {
            obstacles.extend(self.unsupported_keys(all).await?.iter().map(ImportError::to_string));
        }
        abridge(&mut obstacles);
        Ok(obstacles)
    }

    /// Runs `check`, which returns a size, on each key of these types.
    async fn examine<F>(
        &self,
        kinds: &[Kind],
        check: impl Fn(Self, Kind, Bytes) -> F,
    ) -> Result<ImportSurvey, ImportError>
    where
        F: Future<Output = Result<u64, ImportError>> + Send + 'static,
    {
        let mut survey = ImportSurvey::default();
        self.for_each_key(kinds, KEYS_AT_ONCE, check, |checked| add(&mut survey, checked)).await?;
        survey.obstacles.sort_unstable();
        abridge(&mut survey.obstacles);
        Ok(survey)
    }
}

fn name_reserved(keys: &[Bytes]) -> Vec<String> {
    let obstacle =
        |key: &Bytes| unreadable(key, "its name is reserved; delete it on Kiwi".to_owned()).to_string();
    let mut obstacles = keys.iter().map(obstacle).collect();
    abridge(&mut obstacles);
    obstacles
}

/// Adds the result of one check.
fn add(survey: &mut ImportSurvey, checked: Result<u64, ImportError>) -> Result<(), ImportError> {
    match checked {
        Ok(bytes) => (survey.keys, survey.bytes) = (survey.keys + 1, survey.bytes + bytes),
        // Clients may still be writing during a dry run.
        Err(ImportError::Changed(_)) => survey.keys += 1,
        Err(obstacle @ ImportError::Unreadable { .. }) => survey.obstacles.push(obstacle.to_string()),
        Err(error) => return Err(error),
    }
    Ok(())
}

fn abridge(obstacles: &mut Vec<String>) {
    if let Some(more @ 1..) = obstacles.len().checked_sub(MAX_LISTED) {
        obstacles.splice(MAX_LISTED.., [format!("and {more} more keys")]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn obstacles_past_the_limit_are_counted() {
        let last = |count: usize| {
            let mut obstacles = (1..=count).map(|number| number.to_string()).collect();
            abridge(&mut obstacles);
            obstacles.pop().unwrap()
        };
        assert_eq!(around(MAX_LISTED).map(last), ["999", "1000", "and 1 more keys"]);
    }
}
