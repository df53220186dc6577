//! Parses JSON, and the common subset of YAML, into a tree.
//!
//! Block and flow collections, quoted and block scalars, comments and multiple documents are
//! supported. Aliases are not resolved. Anything else is an error, because a misread structure
//! would pair one entry's name with another's address.

use std::borrow::Cow;

use super::protect_passwords;
use crate::base::json;

/// Maximum nesting of collections, which bounds the recursion.
const DEPTH_MAX: usize = 32;

#[derive(Debug, PartialEq)]
pub(super) enum Node {
    /// A scalar, in which the password of a URL is percent-encoded. It is empty for `null`.
    Text(String),
    /// An alias or a block of text, whose content is not read.
    Opaque,
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

#[derive(Clone, Copy)]
struct Line<'a> {
    number: usize,
    indent: usize,
    /// The line without its indentation and comment. Never empty.
    text: &'a str,
}

/// Returns the documents in `text`.
///
/// # Errors
///
/// Returns the number of the first line that can't be parsed.
pub(super) fn parse(text: &str) -> Result<Vec<Node>, usize> {
    let mut lines = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let text = strip_comment(line).trim();
        if !text.is_empty() {
            lines.push(Line { number, indent: line.len() - line.trim_start().len(), text });
        }
    }
    let mut documents = Vec::new();
    for lines in lines.split_mut(|line| line.indent == 0 && matches!(line.text, "---" | "...")) {
        let Some(first) = lines.first().copied() else { continue };
        if first.text.starts_with(['{', '[']) {
            // Accept several values in a row, as in JSON Lines.
            let text = join(lines);
            let mut flow = Flow(&text);
            while !flow.0.is_empty() {
                let line_at = |rest: &str| lines[lines.len() - rest.lines().count().max(1)];
                documents.push(flow.value(0).ok_or_else(|| line_at(flow.0).number)?);
                flow.skip(',');
            }
            continue;
        }
        let mut block = Block { lines, next: 0 };
        documents.push(block.node(None, 0)?);
        if let Some(line) = block.peek() {
            return Err(line.number);
        }
    }
    Ok(documents)
}

/// Splits `key: value`. Returns `None` if `text` doesn't start with a key.
pub(super) fn split_key(text: &str) -> Option<(Cow<'_, str>, &str)> {
    if text.starts_with(['{', '[']) {
        return None;
    }
    if let Some((key, rest)) = split_quoted(text) {
        return Some((key, rest.trim_start().strip_prefix(':')?.trim_start()));
    }
    let (key, value) = text.split_once(": ").or_else(|| Some((text.strip_suffix(':')?, "")))?;
    Some((key.trim_end().into(), value.trim_start()))
}

/// Returns the text after the dash if `text` is an item of a list.
pub(super) fn strip_dash(text: &str) -> Option<&str> {
    let rest = text.strip_prefix('-')?;
    (rest.is_empty() || rest.starts_with([' ', '\t'])).then(|| rest.trim_start())
}

/// Removes a comment, which starts at a `#` that begins a word and is not in quotes.
pub(super) fn strip_comment(line: &str) -> &str {
    let mut rest = line;
    let mut previous = ' ';
    let mut may_open_quote = true;
    while let Some(char) = rest.chars().next() {
        if char == '#' && previous.is_whitespace() {
            return &line[..line.len() - rest.len()];
        }
        let quoted = if may_open_quote { split_quoted(rest) } else { None };
        rest = quoted.map_or(&rest[char.len_utf8()..], |(_, after)| after);
        if !char.is_whitespace() {
            may_open_quote = ":,[{-".contains(char);
        }
        previous = char;
    }
    line
}

/// Splits off and decodes the quoted scalar at the start of `text`, if there is one.
fn split_quoted(text: &str) -> Option<(Cow<'_, str>, &str)> {
    let quote = text.chars().next().filter(|char| matches!(char, '"' | '\''))?;
    let escape = if quote == '"' { "\\" } else { "''" };
    let mut chars = text.char_indices().skip(1);
    while let Some((at, char)) = chars.next() {
        if text[at..].starts_with(escape) {
            chars.next();
        } else if char == quote {
            let (quoted, rest) = text.split_at(at + 1);
            let decoded = json::parse(quoted.as_bytes()).ok().and_then(|value| value.str());
            return Some((
                decoded.unwrap_or_else(|| quoted[1..at].replace("''", "'").into()),
                rest,
            ));
        }
    }
    None
}

/// Joins `lines` with a space, which ends a key or a word, and a line break, which locates errors.
fn join(lines: &[Line<'_>]) -> String {
    lines.iter().map(|line| line.text).collect::<Vec<_>>().join(" \n")
}

fn plain_scalar(text: &str) -> Node {
    match text {
        "null" | "~" => Node::Text(String::new()),
        _ if text.starts_with('*') => Node::Opaque,
        _ => Node::Text(protect_passwords(&text.replace('\n', ""))),
    }
}

/// Removes the anchor, such as `&defaults`, from the start of a value.
fn strip_anchor(text: &str) -> &str {
    if text.starts_with('&') { text.split_once(' ').map_or("", |(_, rest)| rest) } else { text }
}

/// A parser for the block style, in which indentation gives the structure.
struct Block<'l, 'a> {
    lines: &'l mut [Line<'a>],
    next: usize,
}

impl<'a> Block<'_, 'a> {
    fn peek(&self) -> Option<Line<'a>> {
        self.lines.get(self.next).copied()
    }

    /// Parses the value that starts on the next line, if that is indented more than `parent`.
    fn node(&mut self, parent: Option<usize>, depth: usize) -> Result<Node, usize> {
        let Some(line) = self.peek().filter(|line| Some(line.indent) > parent) else {
            return Ok(Node::Text(String::new()));
        };
        if depth > DEPTH_MAX {
            Err(line.number)
        } else if strip_dash(line.text).is_some() {
            self.list(line.indent, depth)
        } else if split_key(line.text).is_some() {
            self.map(line.indent, depth)
        } else {
            self.inline_value(parent, depth)
        }
    }

    fn list(&mut self, indent: usize, depth: usize) -> Result<Node, usize> {
        let mut items = Vec::new();
        while let Some(line) = self.peek().filter(|line| line.indent == indent) {
            let Some(text) = strip_dash(line.text).map(strip_anchor) else { break };
            if text.is_empty() {
                self.next += 1;
            } else {
                // Parse the rest of the line as if the dash were indentation.
                let indent = indent + line.text.len() - text.len();
                self.lines[self.next] = Line { indent, text, ..line };
            }
            items.push(self.node(Some(indent), depth + 1)?);
        }
        Ok(Node::List(items))
    }

    fn map(&mut self, indent: usize, depth: usize) -> Result<Node, usize> {
        let mut members = Vec::new();
        while let Some(line) = self.peek().filter(|line| line.indent == indent) {
            let member = split_key(line.text).filter(|_| strip_dash(line.text).is_none());
            let (key, text) = member.ok_or(line.number)?;
            let text = strip_anchor(text);
            let value = if text.is_empty() {
                self.next += 1;
                // A list may have the same indentation as its key.
                let is_list = self.peek().is_some_and(|next| strip_dash(next.text).is_some());
                self.node(if is_list { indent.checked_sub(1) } else { Some(indent) }, depth + 1)?
            } else {
                self.lines[self.next].text = text;
                self.inline_value(Some(indent), depth + 1)?
            };
            members.push((key.into_owned(), value));
        }
        Ok(Node::Map(members))
    }

    /// Parses a scalar or a flow collection, which continues while lines are indented more than
    /// `parent`.
    fn inline_value(&mut self, parent: Option<usize>, depth: usize) -> Result<Node, usize> {
        let rest = &self.lines[self.next..];
        let continues = |it: &&Line| Some(it.indent) > parent || it.text.starts_with([']', '}']);
        let lines = &rest[..=rest[1..].iter().take_while(continues).count()];
        self.next += lines.len();
        let first = lines[0];
        if first.text.starts_with(['|', '>']) {
            return Ok(Node::Opaque);
        }
        let text = join(lines);
        if first.text.starts_with(['{', '[', '"', '\'']) {
            let mut flow = Flow(&text);
            return flow.value(depth).filter(|_| flow.0.trim().is_empty()).ok_or(first.number);
        }
        // A key among the continuation lines means that the indentation is wrong.
        match lines[1..].iter().find(|line| split_key(line.text).is_some()) {
            Some(line) => Err(line.number),
            None => Ok(plain_scalar(&text)),
        }
    }
}

/// A parser for the flow style, which includes JSON. It holds the remaining text.
struct Flow<'a>(&'a str);

impl Flow<'_> {
    /// Skips whitespace, and then `char` if it comes next. Returns whether it did.
    fn skip(&mut self, char: char) -> bool {
        self.0 = self.0.trim_start();
        let Some(rest) = self.0.strip_prefix(char) else { return false };
        self.0 = rest.trim_start();
        true
    }

    fn value(&mut self, depth: usize) -> Option<Node> {
        if depth > DEPTH_MAX {
            None
        } else if self.skip('[') {
            self.items(']', |flow| flow.value(depth + 1)).map(Node::List)
        } else if self.skip('{') {
            self.items('}', |flow| Some((flow.key()?, flow.value(depth + 1)?))).map(Node::Map)
        } else {
            self.scalar()
        }
    }

    /// Parses the items of a collection. A comma may be missing only before the `closing` bracket.
    fn items<T>(&mut self, closing: char, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = Vec::new();
        while !self.skip(closing) {
            items.push(item(self)?);
            (self.skip(',') || self.0.starts_with(closing)).then_some(())?;
        }
        Some(items)
    }

    fn key(&mut self) -> Option<String> {
        let Node::Text(key) = self.scalar()? else { return None };
        self.skip(':').then_some(key)
    }

    fn scalar(&mut self) -> Option<Node> {
        if self.0.starts_with(['"', '\'']) {
            let (text, rest) = split_quoted(self.0)?;
            self.0 = rest;
            return Some(Node::Text(protect_passwords(&text)));
        }
        let item = self.0.split([',', '[', ']', '{', '}']).next()?;
        let text = item.split(": ").next().filter(|text| !text.is_empty())?;
        self.0 = &self.0[text.len()..];
        Some(plain_scalar(text.trim_end()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn yaml_and_json_give_the_same_tree() {
        let json = r#"{"a": [{"b": "x - y, #1", "c": null}, "it's"], "d": {"e": ["h:1", "é"]}}"#;
        for yaml in [
            "a:\n- b: 'x - y, #1' # note\n  c:\n- it's # note\nd: &d\n  e: [h:1,\n    \"\\u00e9\",\n  ]",
            "---\na:\n  -\n    \"b\": \"x - y, #1\"\n    c: ~\n\n  - 'it''s'\nd: {e: [h:1, é]}\n",
        ] {
            assert_eq!(parse(yaml), parse(json), "{yaml}");
        }
        assert!(parse(json).is_ok_and(|documents| documents.len() == 1));
    }

    #[test]
    fn a_broken_structure_is_reported_with_its_line() {
        for (text, line) in [
            ("- name: a\n    url: h:1", 2),
            ("a:\n    b: 1\n  c: 2", 3),
            ("a:\n  b: {{ template }}", 2),
            ("a: 1\njust words", 2),
            ("{\"a\": 1}\n{\"a\": 1", 2),
            (&"[".repeat(100_000), 1),
            (&"- ".repeat(100_000), 1),
        ] {
            assert_eq!(parse(text), Err(line), "{text:.40}");
        }
    }
}
