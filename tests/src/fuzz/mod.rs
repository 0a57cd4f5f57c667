//! A mutation fuzzer.
//!
//! A [`Fuzz`] randomly mutates a corpus of valid inputs and past failures. The target describes each input's outcome,
//! and an input with a new outcome is kept for further mutation. A parser's errors thus guide the search without
//! coverage instrumentation. Runs are deterministic for a given seed.

mod corpus;
mod memory;
mod message;
mod mutation;

use std::{collections::BTreeSet, env, thread};

use perdure_kernel::{Random, random::SplitMix};

pub use corpus::{escaped, unescaped};
pub use mutation::Mutator;

/// Overrides the test's number of mutated inputs.
pub const STEPS: &str = "PERDURE_FUZZ_STEPS";

/// Overrides the fixed default seed.
pub const SEED: &str = "PERDURE_FUZZ_SEED";

/// Prints each input before running it: the last one printed caused the hang or crash.
pub const SHOW: &str = "PERDURE_FUZZ_SHOW";

/// Maximum number of inputs kept for further mutation.
const KEPT_MAX: usize = 10_000;

/// How many characters of an outcome decide whether it is new.
const NEWS_MAX: usize = 160;

/// How much one input may raise the process's peak memory: a fixed amount, plus an amount per input byte.
const MEMORY_MAX: u64 = 256 << 20;
const MEMORY_PER_BYTE_MAX: u64 = 4096;

/// A fuzzer for one kind of input.
#[derive(Clone, Copy, Debug)]
pub struct Fuzz<'a> {
    /// The name of the corpus.
    pub name: &'a str,
    /// The seed inputs, one per line: see [`unescaped`]. Lines starting with `# ` are comments.
    pub corpus: &'a str,
    /// A dictionary of meaningful tokens.
    pub words: &'a [&'a str],
    /// The offset of the protobuf message in an input, if it has one.
    pub message_at: Option<usize>,
    /// Number of mutated inputs to run, unless [`STEPS`] is set.
    pub steps: u64,
}

impl Fuzz<'_> {
    /// Runs the corpus, then mutations of it. `try_one` returns a short description of an input's outcome.
    ///
    /// # Panics
    ///
    /// If `try_one` panics or uses too much memory. The input is printed.
    pub fn run(&self, mut try_one: impl FnMut(&[u8]) -> String) {
        let (mut kept, mut seen) = (self.inputs(), BTreeSet::new());
        for input in &kept {
            seen.insert(news(&self.tried(input, &mut try_one)));
        }
        let mut random = SplitMix::new(number(SEED).unwrap_or(1));
        let mut mutator = Mutator::new(self.words, random.next_u64());
        for _ in 0..number(STEPS).unwrap_or(self.steps) {
            let mut pick = || &kept[usize::try_from(random.below(kept.len() as u64)).unwrap_or(0)];
            let input = match self.message_at {
                None => mutator.changed(pick(), pick()),
                Some(at) => mutator.changed_message(pick(), pick(), at),
            };
            if seen.insert(news(&self.tried(&input, &mut try_one))) && kept.len() < KEPT_MAX {
                kept.push(input);
            }
        }
        println!("{}: {} outcomes that differ", self.name, seen.len());
    }

    /// The inputs of the corpus.
    pub fn inputs(&self) -> Vec<Vec<u8>> {
        let inputs: Vec<_> = self.corpus.lines().filter(|line| !line.starts_with("# ")).map(unescaped).collect();
        assert!(!inputs.is_empty(), "the corpus of {} is empty", self.name);
        inputs
    }

    fn tried(&self, input: &[u8], mut try_one: impl FnMut(&[u8]) -> String) -> String {
        let _blame = Blame { name: self.name, input };
        if env::var_os(SHOW).is_some() {
            println!("{}", escaped(input));
        }
        let before = memory::peak();
        let outcome = try_one(input);
        let (grown, bound) =
            (memory::peak().saturating_sub(before), MEMORY_MAX + MEMORY_PER_BYTE_MAX * input.len() as u64);
        assert!(grown <= bound, "{} bytes of input took {grown} bytes of memory", input.len());
        outcome
    }
}

/// Prints the current input on panic.
struct Blame<'a> {
    name: &'a str,
    input: &'a [u8],
}

impl Drop for Blame<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            println!("this did it, as a line for the corpus of {}:\n{}", self.name, escaped(self.input));
        }
    }
}

/// A number from the environment.
fn number(variable: &str) -> Option<u64> {
    let text = env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} is a number, not {text:?}")))
}

/// Normalizes an outcome by dropping numbers and text quoted from the input.
fn news(outcome: &str) -> String {
    let (mut quote, mut escaped) = (None, false);
    let told = outcome.chars().filter(|letter| {
        match quote {
            Some(_) if escaped || *letter == '\\' => {
                escaped = !escaped;
                return false;
            }
            Some(open) if open == *letter => quote = None,
            Some(_) => return false,
            None if matches!(letter, '"' | '\'' | '`') => quote = Some(*letter),
            None => {}
        }
        !letter.is_ascii_digit()
    });
    told.take(NEWS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::*;

    const DEEP: Fuzz<'_> = Fuzz { name: "deep", corpus: "ab", words: &["c", "d"], message_at: None, steps: 20_000 };

    /// The outcome is the length of the input's common prefix with `abcd`.
    fn depth(input: &[u8]) -> usize {
        input.iter().zip(b"abcdcd").take_while(|(a, b)| a == b).count()
    }

    #[test]
    fn outcomes_lead_from_one_to_the_next() {
        let mut deepest = 0;
        DEEP.run(|input| {
            deepest = deepest.max(depth(input));
            "x".repeat(depth(input))
        });
        assert_eq!(deepest, 6);
    }

    #[test]
    fn a_panic_is_found() {
        let found = catch_unwind(AssertUnwindSafe(|| {
            DEEP.run(|input| {
                assert!(depth(input) < 4, "too deep");
                "x".repeat(depth(input))
            });
        }));
        assert!(found.is_err());
    }

    #[test]
    fn numbers_and_quotes_are_no_news() {
        assert_eq!(news("line 12: \"it\" is 'no' key"), "line : \"\" is '' key");
        assert_eq!(news(&format!("{:?} is none", "a\"b\\")), "\"\" is none");
    }
}
