//! Random mutations that tend to break parsers.

use perdure_kernel::{Random, random::SplitMix};

use super::message;

/// Maximum input length in bytes.
const INPUT_MAX: usize = 64 * 1024;

/// Maximum mutations applied to an input at once.
const CHANGES_MAX: u64 = 4;

/// Maximum repetitions of a slice, which produce deep nesting and very long values.
const REPEATS_MAX: u64 = 2000;

/// Control bytes and common syntax characters.
const BYTES: &[u8] = b"\0\x01\x7f\x80\xff\n\t \"'`\\{}[]()<>:;,.-+*/%$#&|=!?~^_0";

/// Boundary values of numeric types.
const NUMBERS: [&str; 12] = [
    "0",
    "-1",
    "127",
    "2147483648",
    "9223372036854775807",
    "9223372036854775808",
    "-9223372036854775808",
    "18446744073709551616",
    "1e308",
    "1e999",
    "0.000000000000000000001",
    "-0",
];

/// Derives new inputs from existing ones.
#[derive(Clone, Debug)]
pub struct Mutator<'a> {
    words: &'a [&'a str],
    random: SplitMix,
}

impl<'a> Mutator<'a> {
    /// Creates a mutator with a dictionary of the input language's tokens.
    pub fn new(words: &'a [&'a str], seed: u64) -> Self {
        Self { words, random: SplitMix::new(seed) }
    }

    /// Mutates `one` in a few places, possibly splicing in parts of `other`.
    pub fn changed(&mut self, one: &[u8], other: &[u8]) -> Vec<u8> {
        let mut input = one.to_vec();
        for _ in 0..=self.random.below(CHANGES_MAX) {
            self.change(&mut input, other);
            input.truncate(INPUT_MAX);
        }
        input
    }

    /// The same for inputs with a protobuf message at offset `at`, which usually stays well-formed.
    pub fn changed_message(&mut self, one: &[u8], other: &[u8], at: usize) -> Vec<u8> {
        let (Some((head, message)), Some((_, other_message))) = (one.split_at_checked(at), other.split_at_checked(at))
        else {
            return self.changed(one, other);
        };
        let mut message = message.to_vec();
        for _ in 0..=self.random.below(CHANGES_MAX) {
            match message::changed(&message, other_message, self) {
                Some(changed) if self.random.below(10) > 0 => message = changed,
                _ => return self.changed(one, other),
            }
        }
        let mut input = [head, &message].concat();
        input.truncate(INPUT_MAX);
        input
    }

    /// A random index in `0..=length`.
    pub(super) fn place(&mut self, length: usize) -> usize {
        usize::try_from(self.random.below(length as u64 + 1)).unwrap_or(0)
    }

    /// A random element; `things` must not be empty.
    pub(super) fn one_of<T: Copy>(&mut self, things: &[T]) -> T {
        things[self.place(things.len() - 1)]
    }

    pub(super) fn random(&mut self) -> &mut SplitMix {
        &mut self.random
    }

    /// Two ordered indices, usually close together.
    fn part(&mut self, length: usize) -> (usize, usize) {
        let from = self.place(length);
        let most = if self.random.below(4) == 0 { length - from } else { (length - from).min(8) };
        (from, from + self.place(most))
    }

    fn change(&mut self, input: &mut Vec<u8>, other: &[u8]) {
        let (from, to) = self.part(input.len());
        match self.random.below(9) {
            0 => drop(input.drain(from..to)),
            1 => {
                let times = if self.random.below(8) == 0 { self.random.below(REPEATS_MAX) } else { 1 };
                let room = INPUT_MAX / (to - from).max(1);
                let again = input[from..to].repeat(usize::try_from(times).unwrap_or(0).min(room));
                input.splice(to..to, again);
            }
            2 => {
                let (begin, end) = self.part(other.len());
                input.splice(from..to, other[begin..end].iter().copied());
            }
            3 if from < input.len() => input[from] ^= 1 << self.random.below(8),
            4 if from < input.len() => input[from] = self.one_of(BYTES),
            5 => input.insert(from, self.one_of(BYTES)),
            6 => {
                // Selects a whole number, if one follows the index.
                let digit = |byte: &u8| byte.is_ascii_digit();
                let first = input[from..].iter().position(digit).map_or(from, |digits| from + digits);
                let last = input[first..].iter().position(|byte| !digit(byte)).map_or(input.len(), |end| first + end);
                input.splice(first..last, self.one_of(&NUMBERS).bytes());
            }
            _ if !self.words.is_empty() => {
                let word = self.one_of(self.words);
                input.splice(from..to, word.bytes());
            }
            _ => input.truncate(to),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inputs_follow_from_a_seed_and_have_a_bound() {
        let inputs = |seed| {
            let mut mutator = Mutator::new(&["word"], seed);
            let (mut input, mut lengths) = (b"a: [1, 2]".to_vec(), Vec::new());
            for _ in 0..5000 {
                input = mutator.changed(&input, b"other");
                assert!(input.len() <= INPUT_MAX);
                lengths.push(input.len());
            }
            (input, lengths)
        };
        assert_eq!(inputs(1), inputs(1));
        assert_ne!(inputs(1).1, inputs(2).1);
    }

    #[test]
    fn there_may_be_nothing_to_change() {
        let mut mutator = Mutator::new(&[], 1);
        for _ in 0..1000 {
            mutator.changed(b"", b"");
            mutator.changed_message(b"", b"", 2);
        }
    }
}
