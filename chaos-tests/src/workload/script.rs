//! The script of a workflow. It is the workflow's input, so any worker can run it.

use std::collections::BTreeSet;

use perdure_kernel::Random;
use serde::{Deserialize, Serialize};

/// The most random steps in a script.
const STEPS_MAX: u64 = 4;

/// The most parallel activities in a step.
const CONCURRENCY_MAX: u64 = 3;

/// What a workflow does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// The signals that earlier runs of the chain received.
    pub signals_before: BTreeSet<String>,
    /// The number of earlier runs in the chain.
    pub chapter: u32,
    /// How it ends.
    #[serde(default)]
    pub planned_end: PlannedEnd,
}

/// How a child workflow ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PlannedEnd {
    /// It runs its steps and completes.
    #[default]
    Completes,
    /// It runs its steps and fails.
    Fails,
    /// It blocks until its run timeout.
    TimesOut,
    /// It blocks until it is terminated.
    IsTerminated,
    /// It blocks until its parent cancels it.
    IsCancelled,
    /// It waits until its parent sends it a signal.
    IsSignaled,
}

/// A step of a workflow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Runs these activities in parallel and waits for all.
    Activities(Vec<ActivityScript>),
    /// Sleeps for this many milliseconds.
    Timer(u64),
    /// Races an activity against a timer of this many milliseconds. The loser is cancelled.
    Limited(ActivityScript, u64),
    /// Records a marker, a search attribute and a memo, without waiting.
    Notes,
    /// Signals and cancels a workflow that does not exist, and waits for both failures.
    Strangers,
    /// Runs a child workflow with this script.
    Child(Script),
    /// Waits until the chain has received this many distinct signals.
    Signals(usize),
    /// Continues as new with the remaining steps.
    ContinueAsNew,
}

/// What an activity does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivityScript {
    /// The number of attempts that fail.
    pub fails: u32,
    /// The number of attempts after those that never respond.
    pub vanishes: u32,
    /// The number of heartbeats of a successful attempt.
    pub beats: u32,
    /// The maximum number of attempts, or 0 for no limit.
    pub tries_max: u32,
    /// True if it is scheduled on a queue that no worker polls, and so times out.
    #[serde(default)]
    pub unwanted: bool,
}

impl Script {
    /// A random script that waits for `signals` signals.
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
                0..4 => Step::Activities(
                    (0..=random.below(CONCURRENCY_MAX)).map(|_| ActivityScript::draw(random)).collect(),
                ),
                4..6 => Step::Timer(1 + random.below(4000)),
                6 | 7 => Step::Limited(ActivityScript::draw(random), 1 + random.below(1500)),
                8 => Step::Notes,
                9 => Step::Strangers,
                _ => Step::Child(Self::child(random)),
            })
            .collect()
    }

    fn child(random: &mut impl Random) -> Self {
        let ends = [
            PlannedEnd::Fails,
            PlannedEnd::TimesOut,
            PlannedEnd::IsTerminated,
            PlannedEnd::IsCancelled,
            PlannedEnd::IsSignaled,
        ];
        let planned_end = usize::try_from(random.below(10)).ok().and_then(|index| ends.get(index)).copied();
        let planned_end = planned_end.unwrap_or_default();
        let steps = match planned_end {
            PlannedEnd::Completes | PlannedEnd::Fails => Self::some_steps(random, false),
            PlannedEnd::TimesOut | PlannedEnd::IsTerminated | PlannedEnd::IsCancelled | PlannedEnd::IsSignaled => {
                vec![Step::Signals(1)]
            }
        };
        Self { steps, planned_end, ..Self::default() }
    }

    /// Removes the steps that a run cannot repeat after a reset: a child of the original run would wait forever for its
    /// parent.
    pub fn make_repeatable(&mut self) {
        self.steps.retain(|step| match step {
            Step::ContinueAsNew => false,
            Step::Child(child) => !matches!(child.planned_end, PlannedEnd::IsCancelled | PlannedEnd::IsSignaled),
            _ => true,
        });
    }

    /// True if the script has no continue-as-new.
    pub fn is_one_run(&self) -> bool {
        !self.steps.contains(&Step::ContinueAsNew)
    }

    /// The script of the next run of a chain that has received `signals`.
    pub fn rest(&self, from: usize, signals: BTreeSet<String>) -> Self {
        Self {
            steps: self.steps[from..].to_vec(),
            signals_before: signals,
            chapter: self.chapter + 1,
            planned_end: self.planned_end,
        }
    }
}

impl ActivityScript {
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
    fn scripts_are_deterministic_and_round_trip_through_json() {
        for seed in 0..200 {
            let script = Script::draw(&mut SplitMix::new(seed), 2);
            assert_eq!(script, Script::draw(&mut SplitMix::new(seed), 2));
            let text = serde_json::to_string(&script).unwrap();
            assert_eq!(serde_json::from_str::<Script>(&text).unwrap(), script);
            assert!(script.steps.contains(&Step::Signals(2)));
        }
    }
}
