//! Configuration files that are templates: Go's syntax, with the functions that Temporal's stock files use.
//!
//! A comment near the top of a file (`# enable-template`) marks it as a template. Its only input is the environment
//! variables that the caller supplies.

mod lex;
mod parse;
mod value;

use crate::problem::{Cause, Position, Problem};
use parse::{Pipeline, TemplateCommand, TemplateOperand, TemplateParser, TemplateStep};
use value::TemplateValue;

/// Looks up an environment variable by name.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// The comment text that marks a file as a template.
pub(crate) const MARKER: &str = "enable-template";

/// The variable prefix in templates for dockerize, which Temporal's image used to run. They have no marker.
const ENV_FIELD: &str = ".Env.";

/// How much of a file is searched for the marker, in bytes.
const MARKER_SEARCH: usize = 1024;

/// Maximum size of the rendered text, in bytes.
const RENDERED_MAX: usize = 16 * 1024 * 1024;

/// Maximum number of evaluation steps.
const STEPS_MAX: usize = 1_000_000;

/// A rendered file. A file that is not a template is unchanged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rendered {
    /// The text.
    pub text: String,
    /// For each rendered line, its template line and whether it was copied verbatim. Empty if the file is not a
    /// template.
    lines: Vec<(u64, bool)>,
}

/// A template error.
#[derive(Clone, Debug, PartialEq, Eq)]
struct TemplateError {
    line: u64,
    text: String,
}

/// Renders the text of a file if it is a template.
///
/// # Errors
///
/// The template uses an unsupported feature, or its evaluation fails.
pub fn render(source: &str, environment: Environment<'_>) -> Result<Rendered, Problem> {
    if template_line(source).is_none() {
        return Ok(Rendered { text: source.to_owned(), lines: Vec::new() });
    }
    render_always(source, environment).map_err(|trouble| Problem {
        at: Position { file: 0, line: trouble.line, column: 1 },
        cause: Cause::Form(format!("the template cannot be rendered: {}", trouble.text.replace(['\n', '\r'], " "))),
    })
}

fn render_always(source: &str, environment: Environment<'_>) -> Result<Rendered, TemplateError> {
    let steps = TemplateParser::new(lex::pieces(source)?).template()?;
    let for_dockerize = dockerize_line(source).is_some();
    let mut run = Evaluation {
        environment,
        for_dockerize,
        variables: Vec::new(),
        dot: TemplateValue::Nil,
        output: RenderBuffer::default(),
        steps: 0,
    };
    run.all(&steps)?;
    let source: Vec<&str> = source.lines().collect();
    let mut last = 1;
    let lines = run.output.lines.iter().chain([&run.output.line]).map(|line| {
        last = line.unwrap_or(last);
        let action =
            usize::try_from(last - 1).ok().and_then(|at| source.get(at)).is_none_or(|line| line.contains("{{"));
        (last, !action)
    });
    let lines = lines.collect();
    // Remove the marker, so that braces in rendered values are not mistaken for a template.
    Ok(Rendered { lines, text: run.output.text.replacen(MARKER, "template", 1) })
}

/// The line that marks a file as a template. A file without any action is not one.
pub(crate) fn template_line(text: &str) -> Option<u64> {
    if !text.contains("{{") {
        return None;
    }
    let head = &text.as_bytes()[..text.len().min(MARKER_SEARCH)];
    let head = String::from_utf8_lossy(head);
    let is_marker = |line: &str| line.trim().starts_with('#') && line.contains(MARKER);
    (1..).zip(head.lines()).find(|(_, line)| is_marker(line)).map(|(number, _)| number).or_else(|| dockerize_line(text))
}

/// The first line with an action that names a variable as dockerize does.
fn dockerize_line(text: &str) -> Option<u64> {
    let actions = |line: &str| {
        line.split("{{").skip(1).any(|rest| rest.split("}}").next().is_some_and(|it| it.contains(ENV_FIELD)))
    };
    (1..)
        .zip(text.lines())
        .find(|(_, line)| !line.trim_start().starts_with('#') && actions(line))
        .map(|(number, _)| number)
}

impl Rendered {
    /// Maps a position in the rendered text to the template. A line with an action maps to column 1.
    pub fn place(&self, at: Position) -> Position {
        let line = usize::try_from(at.line).ok().and_then(|line| self.lines.get(line.checked_sub(1)?));
        match line {
            Some((line, true)) => Position { line: *line, ..at },
            Some((line, false)) => Position { line: *line, column: 1, ..at },
            None => at,
        }
    }

    /// Maps a problem's positions from the rendered text to the template.
    pub fn placed(&self, problem: Problem) -> Problem {
        let cause = match problem.cause {
            Cause::Twice { key, first } => {
                Cause::Twice { key, first: self.place(Position { line: first, ..problem.at }).line }
            }
            cause => cause,
        };
        Problem { at: self.place(problem.at), cause }
    }
}

impl TemplateError {
    fn new(line: u64, text: impl Into<String>) -> Self {
        Self { line, text: text.into() }
    }
}

/// The state of a template's evaluation.
struct Evaluation<'a> {
    environment: Environment<'a>,
    /// In dockerize templates, `default` and `split` take their two arguments in reverse order.
    for_dockerize: bool,
    /// Names and values, the innermost last.
    variables: Vec<(String, TemplateValue)>,
    dot: TemplateValue,
    output: RenderBuffer,
    steps: usize,
}

/// The output so far.
#[derive(Default)]
struct RenderBuffer {
    text: String,
    /// The template line on which each completed output line begins.
    lines: Vec<Option<u64>>,
    /// The template line on which the current output line begins.
    line: Option<u64>,
}

impl RenderBuffer {
    fn add(&mut self, text: &str, mut line: u64, moves: bool) -> Result<(), TemplateError> {
        if self.text.len() + text.len() > RENDERED_MAX {
            return Err(TemplateError::new(line, format!("it renders to more than {RENDERED_MAX} bytes")));
        }
        for character in text.chars() {
            if character == '\n' {
                self.lines.push(self.line.take());
                line += u64::from(moves);
            } else if !character.is_whitespace() && self.line.is_none() {
                self.line = Some(line);
            }
        }
        self.text.push_str(text);
        Ok(())
    }
}

impl Evaluation<'_> {
    /// Runs steps in a new variable scope.
    fn all(&mut self, steps: &[TemplateStep<'_>]) -> Result<(), TemplateError> {
        let outer = self.variables.len();
        for step in steps {
            self.steps += 1;
            if self.steps > STEPS_MAX {
                return Err(TemplateError::new(1, format!("it takes more than {STEPS_MAX} steps")));
            }
            self.step(step)?;
        }
        self.variables.truncate(outer);
        Ok(())
    }

    fn step(&mut self, step: &TemplateStep<'_>) -> Result<(), TemplateError> {
        match step {
            TemplateStep::Text { line, text } => self.output.add(text, *line, true),
            TemplateStep::Print { line, pipeline } => {
                let value = self.value(*line, pipeline)?;
                self.output.add(&value.to_string(), *line, false)
            }
            TemplateStep::Set { line, name, fresh, pipeline } => {
                let value = self.value(*line, pipeline)?;
                if *fresh {
                    self.variables.push((name.clone(), value));
                    return Ok(());
                }
                let known = self.variables.iter_mut().rev().find(|(known, _)| known == name);
                known.ok_or_else(|| undeclared(*line, name))?.1 = value;
                Ok(())
            }
            TemplateStep::If { line, condition, then, otherwise } => {
                let holds = self.value(*line, condition)?.holds();
                self.all(if holds { then } else { otherwise })
            }
            TemplateStep::With { line, name, value, then, otherwise } => {
                let value = self.value(*line, value)?;
                if value.holds() { self.within(name.as_deref(), value, then) } else { self.all(otherwise) }
            }
            TemplateStep::Range { line, name, values, each, otherwise } => match self.value(*line, values)? {
                TemplateValue::List(items) if !items.is_empty() => {
                    items.into_iter().try_for_each(|item| self.within(name.as_deref(), item, each))
                }
                TemplateValue::List(_) | TemplateValue::Nil => self.all(otherwise),
                other @ (TemplateValue::Bool(_) | TemplateValue::Int(_) | TemplateValue::Text(_)) => {
                    Err(TemplateError::new(*line, format!("range takes a list, not {other}")))
                }
            },
        }
    }

    /// Runs steps with `value` bound to `.` and to `name`.
    fn within(
        &mut self,
        name: Option<&str>,
        value: TemplateValue,
        steps: &[TemplateStep<'_>],
    ) -> Result<(), TemplateError> {
        let outer = self.variables.len();
        if let Some(name) = name {
            self.variables.push((name.to_owned(), value.clone()));
        }
        let dot = std::mem::replace(&mut self.dot, value);
        self.all(steps)?;
        self.dot = dot;
        self.variables.truncate(outer);
        Ok(())
    }

    fn value(&mut self, line: u64, pipeline: &Pipeline) -> Result<TemplateValue, TemplateError> {
        let mut last = None;
        for command in &pipeline.0 {
            last = Some(match command {
                TemplateCommand::Value(operand) if last.is_none() => self.operand(line, operand)?,
                TemplateCommand::Value(_) => return Err(TemplateError::new(line, "after | a function is missing")),
                TemplateCommand::Call { function, arguments } => self.call(line, function, arguments, last)?,
            });
        }
        Ok(last.unwrap_or(TemplateValue::Nil))
    }

    fn call(
        &mut self,
        line: u64,
        function: &str,
        arguments: &[TemplateOperand],
        piped: Option<TemplateValue>,
    ) -> Result<TemplateValue, TemplateError> {
        let mut values = Vec::with_capacity(arguments.len() + 1);
        for argument in arguments {
            let value = self.operand(line, argument)?;
            // `and` and `or` short-circuit.
            if matches!((function, value.holds()), ("and", false) | ("or", true)) {
                return Ok(value);
            }
            values.push(value);
        }
        values.extend(piped);
        if self.for_dockerize && matches!(function, "default" | "split") {
            values.reverse();
        }
        match (function, values.pop()) {
            ("and" | "or", Some(last)) => Ok(last),
            (_, last) => {
                values.extend(last);
                value::call(function, &values, self.environment).map_err(|text| TemplateError::new(line, text))
            }
        }
    }

    fn operand(&mut self, line: u64, operand: &TemplateOperand) -> Result<TemplateValue, TemplateError> {
        Ok(match operand {
            TemplateOperand::Text(text) => TemplateValue::Text(text.clone()),
            TemplateOperand::Int(value) => TemplateValue::Int(*value),
            TemplateOperand::Bool(value) => TemplateValue::Bool(*value),
            TemplateOperand::Nil => TemplateValue::Nil,
            TemplateOperand::Dot => self.dot.clone(),
            // `$` is the template's data, which is always nil.
            TemplateOperand::Variable(name) if name.is_empty() => TemplateValue::Nil,
            TemplateOperand::Variable(name) => {
                let known = self.variables.iter().rev().find(|(known, _)| known == name);
                known.ok_or_else(|| undeclared(line, name))?.1.clone()
            }
            TemplateOperand::Nested(pipeline) => self.value(line, pipeline)?,
        })
    }
}

fn undeclared(line: u64, name: &str) -> TemplateError {
    TemplateError::new(line, format!("there is no variable ${name}; write {{{{ ${name} := ... }}}} before"))
}

#[cfg(test)]
mod tests;
