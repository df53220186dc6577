//! Parses JSON, and the common subset of YAML, into a tree.
//!
//! Block and flow collections, quoted and block scalars, comments and multiple documents are
//! supported. Aliases are not resolved. Anything else is an error, because a misread structure
//! would pair one entry's name with another's address.

use super::protect_passwords;
use crate::base::json;
use crate::base::text::Join;

/// Maximum nesting of collections in each style, which bounds the recursion.
const DEPTH_MAX: usize = 32;

#[derive(Debug, Default, PartialEq)]
pub(super) struct Node {
    /// The key in the parent object. It is empty for a document, and for an item of a list.
    pub key: String,
    /// The scalar, in which the password of a URL is percent-encoded. It is empty for `null`, and
    /// `None` for a collection, an alias or a block of text.
    pub text: Option<String>,
    pub children: Vec<Node>,
}

impl Node {
    fn scalar(text: &str) -> Node {
        Node { text: Some(protect_passwords(text)), ..Node::default() }
    }

    pub fn get(&self, key: &str) -> Option<&Node> {
        self.children.iter().find(|child| child.key == key)
    }

    /// Returns the scalar under `key`.
    pub fn text_of(&self, key: &str) -> Option<&str> {
        self.get(key)?.text.as_deref()
    }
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
        if lines.first().is_some_and(|line| !line.text.starts_with(['{', '['])) {
            documents.push(parse_block(lines, 0)?);
        } else {
            documents.extend(parse_flow(lines)?);
        }
    }
    Ok(documents)
}

/// Splits `key: value`. Returns `None` if `text` doesn't start with a key.
pub(super) fn split_key(text: &str) -> Option<(String, &str)> {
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
    if !line.contains('#') {
        return line;
    }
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
fn split_quoted(text: &str) -> Option<(String, &str)> {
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
                decoded.map_or_else(|| quoted[1..at].replace("''", "'"), String::from),
                rest,
            ));
        }
    }
    None
}

/// Joins `lines` with a space, which ends a key or a word, and a line break, which locates errors.
fn join(lines: &[Line]) -> String {
    lines.iter().map(|line| line.text).join(" \n")
}

fn plain_scalar(text: &str) -> Node {
    match text {
        "null" | "~" => Node::scalar(""),
        _ if text.starts_with('*') => Node::default(),
        _ => Node::scalar(&text.replace('\n', "")),
    }
}

/// Removes the anchor, such as `&defaults`, from the start of a value.
fn strip_anchor(text: &str) -> &str {
    if text.starts_with('&') { text.split_once(' ').map_or("", |(_, rest)| rest) } else { text }
}

/// Parses `lines` as one value in the block style, in which indentation gives the structure.
fn parse_block(mut lines: &mut [Line], depth: usize) -> Result<Node, usize> {
    let Some(&Line { indent, text, .. }) = lines.first() else { return Ok(Node::scalar("")) };
    let is_list = strip_dash(text).is_some();
    if !is_list && split_key(text).is_none() {
        return parse_inline(lines);
    }

    let mut node = Node::default();
    while let Some(line) = lines.first_mut() {
        let item = strip_dash(line.text).map(|text| (String::new(), text));
        if line.indent != indent || item.is_some() != is_list || depth > DEPTH_MAX {
            return Err(line.number);
        }
        let (key, text) = item.or_else(|| split_key(line.text)).ok_or(line.number)?;
        // Parse the rest of the line as if the dash or the key were indentation.
        let text = strip_anchor(text);
        line.indent += line.text.len() - text.len();
        line.text = text;

        // A list may have the same indentation as its key.
        let may_open_list = !is_list && text.is_empty();
        let nested = lines.iter().take_while(|line| {
            line.indent > indent
                || line.text.starts_with([']', '}'])
                || (may_open_list && strip_dash(line.text).is_some())
        });
        let (own, rest) = lines.split_at_mut(nested.count());
        let value = match text {
            "" => parse_block(&mut own[1..], depth + 1)?,
            _ if is_list => parse_block(own, depth + 1)?,
            _ => parse_inline(own)?,
        };
        node.children.push(Node { key, ..value });
        lines = rest;
    }
    Ok(node)
}

/// Parses one or more `lines` as a scalar or a flow collection.
fn parse_inline(lines: &[Line]) -> Result<Node, usize> {
    let first = lines[0];
    if first.text.starts_with(['|', '>']) {
        return Ok(Node::default());
    }
    if first.text.starts_with(['{', '[', '"', '\'']) {
        let mut values = parse_flow(lines)?;
        return values.pop().filter(|_| values.is_empty()).ok_or(first.number);
    }
    // A key among the continuation lines means that the indentation is wrong.
    match lines[1..].iter().find(|line| split_key(line.text).is_some()) {
        Some(line) => Err(line.number),
        None => Ok(plain_scalar(&join(lines))),
    }
}

/// Parses any number of values in the flow style, as in JSON Lines.
fn parse_flow(lines: &[Line]) -> Result<Vec<Node>, usize> {
    let text = join(lines);
    let mut flow = Flow(&text);
    let mut values = Vec::new();
    while !flow.0.is_empty() {
        let Some(value) = flow.value(0) else {
            return Err(lines[lines.len() - flow.0.lines().count().max(1)].number);
        };
        values.push(value);
        flow.skip(',');
    }
    Ok(values)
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
        let is_object = self.skip('{');
        if !is_object && !self.skip('[') {
            return self.scalar();
        }
        let closing = if is_object { '}' } else { ']' };
        let mut node = Node::default();
        while !self.skip(closing) {
            let key = if is_object { self.scalar()?.text? } else { String::new() };
            if depth >= DEPTH_MAX || (is_object && !self.skip(':')) {
                return None;
            }
            node.children.push(Node { key, ..self.value(depth + 1)? });
            if !self.skip(',') && !self.0.starts_with(closing) {
                return None;
            }
        }
        node.children.shrink_to_fit();
        Some(node)
    }

    fn scalar(&mut self) -> Option<Node> {
        if self.0.starts_with(['"', '\'']) {
            let (text, rest) = split_quoted(self.0)?;
            self.0 = rest;
            return Some(Node::scalar(&text));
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
            ("a: 1\n- b", 2),
            ("- a\nb: 1", 2),
            ("a: [1] [2]", 1),
            ("{\"a\": 1}\n{\"a\": 1", 2),
            (&"[".repeat(100_000), 1),
            (&"- ".repeat(100_000), 1),
        ] {
            assert_eq!(parse(text), Err(line), "{text:.40}");
        }
    }
}
