//! What happens to inputs that nobody meant.
//!
//! A [`Fuzz`] begins with inputs that somebody did mean, or that once did harm, and changes them at random. Whoever tries
//! one says what came of it; an input of which something new came is kept and changed further. So the errors of a parser
//! lead from one to the next, without a compiler that counts branches. Everything follows from a seed.

mod corpus;
mod memory;
mod message;
mod mutation;

use std::{collections::BTreeSet, env, thread};

use perdure_kernel::{Random, random::SplitMix};

pub use corpus::{escaped, unescaped};
pub use mutation::Mutator;

/// How many changed inputs are tried, in place of what a test has for its bound.
pub const STEPS: &str = "PERDURE_FUZZ_STEPS";

/// The seed, in place of the one that is always taken.
pub const SEED: &str = "PERDURE_FUZZ_SEED";

/// Has every input printed before it is tried: the last one is what hangs, or ends the process.
pub const SHOW: &str = "PERDURE_FUZZ_SHOW";

/// Inputs that are kept to be changed further.
const KEPT_MAX: usize = 10_000;

/// Letters by which it is told whether something new came of an input.
const NEWS_MAX: usize = 160;

/// What a process may need more for one input than it ever did before: so much memory, and so much for each byte.
const MEMORY_MAX: u64 = 256 << 20;
const MEMORY_PER_BYTE_MAX: u64 = 4096;

/// Inputs of one kind.
#[derive(Clone, Copy, Debug)]
pub struct Fuzz<'a> {
    /// What they are called: the name of their corpus.
    pub name: &'a str,
    /// The inputs to begin with, one a line: see [`unescaped`]. Lines that begin with `# ` say something of them.
    pub corpus: &'a str,
    /// Words that mean something in them.
    pub words: &'a [&'a str],
    /// From which byte on an input is a protobuf message, if it is one.
    pub message_at: Option<usize>,
    /// How many changed inputs are tried, unless [`STEPS`] says it.
    pub steps: u64,
}

impl Fuzz<'_> {
    /// Tries what is in the corpus, then what is made of it. `try_one` says in some words what came of an input.
    ///
    /// # Panics
    ///
    /// `try_one` does, or takes too much memory: the input is printed.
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

    /// What is in the corpus.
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

/// Names the input that is being tried if that panics.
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

/// What tells an outcome from others: neither numbers do nor what is quoted from the input.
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

    /// Each letter of `abcd` that an input begins with is another outcome.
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
