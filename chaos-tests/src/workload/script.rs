//! What a workflow does, as its input says it: any worker can take it up anywhere.

use std::collections::BTreeSet;

use perdure_kernel::Random;
use serde::{Deserialize, Serialize};

/// Steps of one run, at most.
const STEPS_MAX: u64 = 4;

/// Activities side by side, at most.
const SIDE_BY_SIDE_MAX: u64 = 3;

/// What a workflow does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// One after the other.
    pub steps: Vec<Step>,
    /// Signals that earlier runs of the chain have had.
    pub signals_before: BTreeSet<String>,
    /// How many runs of the chain there were before.
    pub chapter: u32,
    /// How it ends.
    #[serde(default)]
    pub planned_end: PlannedEnd,
}

/// How a workflow ends that another one began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PlannedEnd {
    /// It does all that it has to.
    #[default]
    Completes,
    /// It does, and fails then.
    Fails,
    /// It waits for ever, and its time runs out.
    TimesOut,
    /// It waits for ever, and somebody ends it.
    IsTerminated,
    /// It waits for ever, and its parent asks it to stop.
    IsCancelled,
    /// It waits until its parent sends it a signal.
    IsSignaled,
}

/// Something that a workflow waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// All of these.
    Activities(Vec<Task>),
    /// So many milliseconds.
    Timer(u64),
    /// This, or so many milliseconds. What is late is cancelled.
    Limited(Task, u64),
    /// Nothing: a marker, a search attribute and a memo are written down.
    Notes,
    /// Answers to a signal and a request to stop that are sent to nobody.
    Strangers,
    /// A child that does this.
    Child(Script),
    /// So many different signals since the chain began.
    Signals(usize),
    /// Nothing: the rest is done by a new run.
    ContinueAsNew,
}

/// What an activity does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// So many tries fail.
    pub fails: u32,
    /// So many tries after that are never answered.
    pub vanishes: u32,
    /// Heartbeats of a try that succeeds.
    pub beats: u32,
    /// Tries at most; 0 for as many as it takes.
    pub tries_max: u32,
    /// Whether it waits in a queue that no worker asks, until its time runs out.
    #[serde(default)]
    pub unwanted: bool,
}

impl Script {
    /// Something to do. It waits for all of the `signals`.
    pub fn draw(random: &mut impl Random, signals: usize) -> Self {
        let mut steps = Self::some_steps(random, true);
        if signals > 0 {
            let at = usize::try_from(random.below(steps.len() as u64 + 1)).unwrap_or(0);
            steps.insert(at, Step::Signals(signals));
        }
        if random.below(4) == 0 {
            let at = usize::try_from(random.below(steps.len() as u64)).unwrap_or(0);
            steps.insert(at, Step::ContinueAsNew);
        }
        Self { steps, ..Self::default() }
    }

    fn some_steps(random: &mut impl Random, with_children: bool) -> Vec<Step> {
        let count = 1 + random.below(STEPS_MAX);
        (0..count)
            .map(|_| match random.below(if with_children { 13 } else { 10 }) {
                0..4 => Step::Activities((0..=random.below(SIDE_BY_SIDE_MAX)).map(|_| Task::draw(random)).collect()),
                4..6 => Step::Timer(1 + random.below(4000)),
                6 | 7 => Step::Limited(Task::draw(random), 1 + random.below(1500)),
                8 => Step::Notes,
                9 => Step::Strangers,
                _ => Step::Child(Self::child(random)),
            })
            .collect()
    }

    fn child(random: &mut impl Random) -> Self {
        let fates = [
            PlannedEnd::Fails,
            PlannedEnd::TimesOut,
            PlannedEnd::IsTerminated,
            PlannedEnd::IsCancelled,
            PlannedEnd::IsSignaled,
        ];
        let planned_end = usize::try_from(random.below(10)).ok().and_then(|index| fates.get(index)).copied();
        let planned_end = planned_end.unwrap_or_default();
        let steps = match planned_end {
            PlannedEnd::Completes | PlannedEnd::Fails => Self::some_steps(random, false),
            PlannedEnd::TimesOut | PlannedEnd::IsTerminated | PlannedEnd::IsCancelled | PlannedEnd::IsSignaled => {
                vec![Step::Signals(1)]
            }
        };
        Self { steps, planned_end, ..Self::default() }
    }

    /// Leaves out what a run cannot begin again that takes the place of one with a part of its history: a child of that
    /// one would wait for its parent for ever.
    pub fn make_repeatable(&mut self) {
        self.steps.retain(|step| match step {
            Step::ContinueAsNew => false,
            Step::Child(child) => !matches!(child.planned_end, PlannedEnd::IsCancelled | PlannedEnd::IsSignaled),
            _ => true,
        });
    }

    /// Whether all of it is done by one run.
    pub fn is_one_run(&self) -> bool {
        !self.steps.contains(&Step::ContinueAsNew)
    }

    /// What the next run of the chain does, which has had these `signals`.
    pub fn rest(&self, from: usize, signals: BTreeSet<String>) -> Self {
        Self {
            steps: self.steps[from..].to_vec(),
            signals_before: signals,
            chapter: self.chapter + 1,
            planned_end: self.planned_end,
        }
    }
}

impl Task {
    fn draw(random: &mut impl Random) -> Self {
        let one_in = |random: &mut dyn FnMut(u64) -> u64, of| u32::from(random(of) == 0);
        let mut below = |bound| random.below(bound);
        let (fails, vanishes) = (one_in(&mut below, 4), one_in(&mut below, 12));
        let beats = u32::try_from(below(3)).unwrap_or(0);
        let tries_max = if below(8) == 0 { 1 + u32::try_from(below(2)).unwrap_or(0) } else { 0 };
        Self { fails, vanishes, beats, tries_max, unwanted: below(20) == 0 }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use perdure_kernel::random::SplitMix;

    use super::*;

    #[test]
    fn a_seed_repeats_its_script_and_the_text_gives_it_back() {
        for seed in 0..200 {
            let script = Script::draw(&mut SplitMix::new(seed), 2);
            assert_eq!(script, Script::draw(&mut SplitMix::new(seed), 2));
            let text = serde_json::to_string(&script).unwrap();
            assert_eq!(serde_json::from_str::<Script>(&text).unwrap(), script);
            assert!(script.steps.contains(&Step::Signals(2)));
        }
    }
}
