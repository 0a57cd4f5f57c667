//! The template parser: builds a syntax tree from the lexer's pieces.

use super::{
    ENV_FIELD, TemplateError,
    lex::{Piece, TemplateToken},
};

/// A step of a template.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum TemplateStep<'a> {
    Text {
        line: u64,
        text: &'a str,
    },
    Print {
        line: u64,
        pipeline: Pipeline,
    },
    /// `$name := ...`, or `$name = ...` for an existing variable.
    Set {
        line: u64,
        name: String,
        fresh: bool,
        pipeline: Pipeline,
    },
    If {
        line: u64,
        condition: Pipeline,
        then: Vec<TemplateStep<'a>>,
        otherwise: Vec<TemplateStep<'a>>,
    },
    /// Like `If`, with the value bound to `.` inside the block.
    With {
        line: u64,
        name: Option<String>,
        value: Pipeline,
        then: Vec<TemplateStep<'a>>,
        otherwise: Vec<TemplateStep<'a>>,
    },
    /// Binds each element to `.`, and to a variable if one is named.
    Range {
        line: u64,
        name: Option<String>,
        values: Pipeline,
        each: Vec<TemplateStep<'a>>,
        otherwise: Vec<TemplateStep<'a>>,
    },
}

/// Commands; each gets the value of the one before as its last argument.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Pipeline(pub(super) Vec<TemplateCommand>);

/// A value, or a function with its arguments.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum TemplateCommand {
    Value(TemplateOperand),
    Call { function: String, arguments: Vec<TemplateOperand> },
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum TemplateOperand {
    Text(String),
    Int(i64),
    Bool(bool),
    Nil,
    Variable(String),
    Dot,
    Nested(Pipeline),
}

/// Maximum nesting of blocks and parentheses.
const DEPTH_MAX: usize = 64;

/// What ends a block.
#[derive(Clone, Debug, PartialEq)]
enum BlockEnd {
    Template,
    Block,
    /// `else`, with what follows it.
    Else(u64, Vec<TemplateToken>),
}

pub(super) struct TemplateParser<'a> {
    pieces: std::vec::IntoIter<Piece<'a>>,
    depth: usize,
}

impl<'a> TemplateParser<'a> {
    pub(super) fn new(pieces: Vec<Piece<'a>>) -> Self {
        Self { pieces: pieces.into_iter(), depth: 0 }
    }

    pub(super) fn template(mut self) -> Result<Vec<TemplateStep<'a>>, TemplateError> {
        match self.steps()? {
            (steps, BlockEnd::Template, _) => Ok(steps),
            (_, BlockEnd::Block | BlockEnd::Else(..), line) => {
                Err(TemplateError::new(line, "there is no block to end here"))
            }
        }
    }

    /// Parses steps up to the end of their block. Also returns the terminator and its line.
    fn steps(&mut self) -> Result<(Vec<TemplateStep<'a>>, BlockEnd, u64), TemplateError> {
        let mut steps = Vec::new();
        let mut last = 1;
        while let Some(piece) = self.pieces.next() {
            let (line, tokens) = match piece {
                Piece::Text { line, text } => {
                    steps.push(TemplateStep::Text { line, text });
                    continue;
                }
                Piece::Action { line, tokens } => (line, tokens),
            };
            last = line;
            let keyword = match tokens.first() {
                Some(TemplateToken::Name(name)) => name.as_str(),
                Some(_) => "",
                None => return Err(TemplateError::new(line, "an action is empty")),
            };
            match keyword {
                "end" => return Ok((steps, BlockEnd::Block, line)),
                "else" => return Ok((steps, BlockEnd::Else(line, tokens[1..].to_vec()), line)),
                "if" | "with" | "range" => steps.push(self.block(line, &tokens)?),
                "define" | "template" | "block" | "break" | "continue" => {
                    return Err(TemplateError::new(line, format!("{keyword} is not rendered here")));
                }
                _ => steps.push(self.plain(line, &tokens)?),
            }
        }
        Ok((steps, BlockEnd::Template, last))
    }

    fn plain(&mut self, line: u64, tokens: &[TemplateToken]) -> Result<TemplateStep<'a>, TemplateError> {
        if let [TemplateToken::Variable(name), sign @ (TemplateToken::Declare | TemplateToken::Assign), value @ ..] =
            tokens
        {
            let fresh = *sign == TemplateToken::Declare;
            return Ok(TemplateStep::Set { line, name: name.clone(), fresh, pipeline: self.pipeline(line, value)? });
        }
        Ok(TemplateStep::Print { line, pipeline: self.pipeline(line, tokens)? })
    }

    /// `if`, `with` or `range`, up to its end.
    fn block(&mut self, line: u64, tokens: &[TemplateToken]) -> Result<TemplateStep<'a>, TemplateError> {
        self.deeper(line)?;
        let (keyword, head) = match tokens {
            [TemplateToken::Name(keyword), head @ ..] if matches!(keyword.as_str(), "if" | "with" | "range") => {
                (keyword, head)
            }
            _ => return Err(TemplateError::new(line, "only if or with may follow else")),
        };
        let (name, head) = match head {
            [TemplateToken::Variable(name), TemplateToken::Declare, head @ ..] => (Some(name.clone()), head),
            [
                TemplateToken::Variable(_),
                TemplateToken::Comma,
                TemplateToken::Variable(name),
                TemplateToken::Declare,
                head @ ..,
            ] => (Some(name.clone()), head),
            _ => (None, head),
        };
        let head = self.pipeline(line, head)?;
        let (then, end, _) = self.steps()?;
        let otherwise = match end {
            BlockEnd::Template => {
                return Err(TemplateError::new(line, format!("{keyword} has no end; write {{{{ end }}}}")));
            }
            BlockEnd::Block => Vec::new(),
            // `else if` is a nested block, whose `end` closes both.
            BlockEnd::Else(line, tokens) if !tokens.is_empty() => vec![self.block(line, &tokens)?],
            BlockEnd::Else(line, _) => match self.steps()? {
                (steps, BlockEnd::Block, _) => steps,
                (_, BlockEnd::Template | BlockEnd::Else(..), _) => {
                    return Err(TemplateError::new(line, "else has no end; write {{ end }}"));
                }
            },
        };
        self.depth -= 1;
        Ok(match keyword.as_str() {
            "range" => TemplateStep::Range { line, name, values: head, each: then, otherwise },
            "with" => TemplateStep::With { line, name, value: head, then, otherwise },
            _ => TemplateStep::If { line, condition: head, then, otherwise },
        })
    }

    fn deeper(&mut self, line: u64) -> Result<(), TemplateError> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(TemplateError::new(line, format!("more than {DEPTH_MAX} nested blocks or brackets")));
        }
        Ok(())
    }

    fn pipeline(&mut self, line: u64, tokens: &[TemplateToken]) -> Result<Pipeline, TemplateError> {
        let mut commands = Vec::new();
        let mut rest = tokens;
        loop {
            let (command, after) = self.command(line, rest)?;
            commands.push(command);
            match after {
                [] => return Ok(Pipeline(commands)),
                [TemplateToken::Pipe, after @ ..] => rest = after,
                [_, ..] => return Err(TemplateError::new(line, "a bracket is closed that was not opened")),
            }
        }
    }

    fn command<'t>(
        &mut self,
        line: u64,
        tokens: &'t [TemplateToken],
    ) -> Result<(TemplateCommand, &'t [TemplateToken]), TemplateError> {
        let (mut operands, mut rest) = (Vec::new(), tokens);
        let function = match rest {
            [TemplateToken::Name(name), after @ ..] if literal(name).is_none() => {
                rest = after;
                Some(name.clone())
            }
            _ => None,
        };
        while let Some((first, after)) = rest.split_first() {
            let operand = match first {
                TemplateToken::Pipe | TemplateToken::Close => break,
                TemplateToken::Text(text) => TemplateOperand::Text(text.clone()),
                TemplateToken::Int(value) => TemplateOperand::Int(*value),
                TemplateToken::Variable(name) => TemplateOperand::Variable(name.clone()),
                TemplateToken::Dot(path) if path == "." => TemplateOperand::Dot,
                TemplateToken::Dot(path) => field(line, path)?,
                TemplateToken::Name(name) => match literal(name) {
                    Some(literal) => literal,
                    // A function without arguments.
                    None => TemplateOperand::Nested(Pipeline(vec![TemplateCommand::Call {
                        function: name.clone(),
                        arguments: Vec::new(),
                    }])),
                },
                TemplateToken::Open => {
                    let (nested, after) = self.nested(line, after)?;
                    operands.push(TemplateOperand::Nested(nested));
                    rest = after;
                    continue;
                }
                TemplateToken::Comma | TemplateToken::Declare | TemplateToken::Assign => {
                    return Err(TemplateError::new(line, "a variable is set where a value belongs"));
                }
            };
            operands.push(operand);
            rest = after;
        }
        let command = match (function, operands.len()) {
            (Some(function), _) => TemplateCommand::Call { function, arguments: operands },
            (None, 1) => TemplateCommand::Value(operands.remove(0)),
            (None, 0) => return Err(TemplateError::new(line, "a value is missing")),
            (None, _) => return Err(TemplateError::new(line, "several values follow each other without a function")),
        };
        Ok((command, rest))
    }

    /// Parses a parenthesized pipeline, and returns the remaining tokens.
    fn nested<'t>(
        &mut self,
        line: u64,
        tokens: &'t [TemplateToken],
    ) -> Result<(Pipeline, &'t [TemplateToken]), TemplateError> {
        let mut open = 1_usize;
        let end = tokens.iter().position(|token| {
            match token {
                TemplateToken::Open => open += 1,
                TemplateToken::Close => open -= 1,
                _ => {}
            }
            open == 0
        });
        let end = end.ok_or_else(|| TemplateError::new(line, "a bracket is not closed"))?;
        self.deeper(line)?;
        let pipeline = self.pipeline(line, &tokens[..end])?;
        self.depth -= 1;
        Ok((pipeline, &tokens[end + 1..]))
    }
}

fn literal(name: &str) -> Option<TemplateOperand> {
    match name {
        "true" => Some(TemplateOperand::Bool(true)),
        "false" => Some(TemplateOperand::Bool(false)),
        "nil" => Some(TemplateOperand::Nil),
        _ => None,
    }
}

/// The only data is the environment, which older templates read as `.Env.NAME`.
fn field(line: u64, path: &str) -> Result<TemplateOperand, TemplateError> {
    let unknown =
        || TemplateError::new(line, format!("there is no {path}; variables of the environment are env \"NAME\""));
    let arguments = vec![TemplateOperand::Text(path.strip_prefix(ENV_FIELD).ok_or_else(unknown)?.to_owned())];
    Ok(TemplateOperand::Nested(Pipeline(vec![TemplateCommand::Call { function: "env".to_owned(), arguments }])))
}
