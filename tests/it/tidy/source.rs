//! A Rust source file, prepared for text searches.
//!
//! Comments and literals are replaced with spaces, so that they produce no matches and all byte
//! offsets stay valid. Product code and test code are kept apart, because different rules apply.

/// A file of the repository.
pub struct Source {
    /// Relative to the top of the repository, with `/`.
    pub path: String,
    pub raw: String,
    /// `raw` with comments and the inside of literals blanked.
    pub code: String,
    /// Where the tests begin in `code`: its end if there are none.
    tests_at: usize,
}

impl Source {
    pub fn new(path: &str, raw: &str) -> Source {
        let code = blanked(raw);
        // Some files in `src` have only test code, too: modules of tests, and simulated edges.
        let starts = |place: &&str| path.starts_with(*place);
        let ends = |name: &&str| path.ends_with(*name);
        let only_tests = ["tests/", "src/sim/", "src/testing.rs"].iter().any(starts)
            || ["/tests.rs", "/examples.rs"].iter().any(ends)
            || path.contains("/tests/");
        let tests_at = if only_tests { 0 } else { tests_at(&code) };
        Source { path: path.to_string(), raw: raw.to_string(), code, tests_at }
    }

    /// The code that goes into the programs.
    pub fn product(&self) -> &str {
        &self.code[..self.tests_at]
    }

    /// Returns the path of the file's module, such as `net::dial`. It is empty for the crate root.
    pub fn module(&self) -> String {
        let relative = self.path.trim_start_matches("src/").trim_end_matches(".rs");
        let names = relative.split('/').filter(|name| !["mod", "lib"].contains(name));
        names.collect::<Vec<_>>().join("::")
    }

    /// Returns the offset and absolute path of each module or item that the product code refers to.
    /// For example, `use crate::a::{self, b::C}` yields `a::self` and `a::b::C`.
    pub fn dependencies(&self) -> Vec<(usize, String)> {
        let module = self.module();
        let own: Vec<&str> = module.split("::").collect();
        let code = self.product();
        let mut all = Vec::new();
        for at in occurrences(code, "crate::").chain(occurrences(code, "super::")) {
            let mut after = &code[at..];
            let mut base = if after.starts_with("crate") { Vec::new() } else { own.clone() };
            while let Some(rest) = after.strip_prefix("super::") {
                base.pop();
                after = rest;
            }
            // The second word of `super::super::` was taken with the first.
            if !code[..at].ends_with("super::") {
                let base = base.iter().map(|name| format!("{name}::")).collect::<String>();
                let after = after.trim_start_matches("crate::");
                expand(&base, after, &mut |path| all.push((at, path)));
            }
        }
        all
    }

    /// The code of the tests. For an offset in it, use [`Source::complain_in_tests`].
    pub fn tests(&self) -> &str {
        &self.code[self.tests_at..]
    }

    /// A complaint about the offset `at` of the whole file.
    pub fn complain(&self, at: usize, text: &str) -> String {
        let line = 1 + self.code[..at].matches('\n').count();
        format!("{}:{line}: {text}", self.path)
    }

    /// A complaint about the offset `at` of [`Source::tests`].
    pub fn complain_in_tests(&self, at: usize, text: &str) -> String {
        self.complain(self.tests_at + at, text)
    }
}

/// Where the module of tests begins. It is always the last item of a file.
fn tests_at(code: &str) -> usize {
    let is_tests = |(_, after): &(usize, &str)| {
        let (when, item) = after.split_once(")]").unwrap_or_default();
        let first_line = item.trim_start().lines().next().unwrap_or_default();
        ["test", "all(test, unix)"].contains(&when)
            && (first_line.starts_with("mod ") || first_line.contains(" mod "))
    };
    let marks = code.match_indices("#[cfg(").map(|(at, mark)| (at, &code[at + mark.len()..]));
    marks.into_iter().find(is_tests).map_or(code.len(), |(at, _)| at)
}

/// Calls `each` for every path in the use tree at the start of `text`, prefixed with `base`.
/// Returns the rest of `text`.
fn expand<'t>(base: &str, text: &'t str, each: &mut dyn FnMut(String)) -> &'t str {
    let text = text.trim_start();
    if let Some(mut rest) = text.strip_prefix('{') {
        while !rest.is_empty() && !rest.starts_with('}') {
            rest = expand(base, rest, each).trim_start();
            // Up to the next path, past `as name`.
            let end = rest.find([',', '}']).unwrap_or(rest.len());
            rest = rest[end..].trim_start_matches(',').trim_start();
        }
        return rest.trim_prefix('}');
    }
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
    let path = format!("{base}{}", &text[..end]);
    match text[end..].strip_prefix("::") {
        Some(rest) => expand(&format!("{path}::"), rest, each),
        None => {
            each(path);
            &text[end..]
        }
    }
}

/// Returns the offsets of `word` in `code`, except where it is the end of a longer word.
pub fn occurrences<'a>(code: &'a str, word: &'a str) -> impl Iterator<Item = usize> + 'a {
    let found = code.match_indices(word).map(|(at, _)| at);
    let in_word = |b: u8| b.is_ascii_alphanumeric() || b == b'_';
    found.filter(move |at| {
        *at == 0 || !in_word(code.as_bytes()[*at - 1]) || !in_word(word.as_bytes()[0])
    })
}

/// The file with comments and the inside of literals turned into spaces.
fn blanked(raw: &str) -> String {
    let mut out = String::with_capacity(raw.len());
    let mut rest = raw;
    let mut before = ' ';
    while let Some(first) = rest.chars().next() {
        let plain = plain_len(rest);
        if plain > 0 {
            out.push_str(&rest[..plain]);
            before = rest[..plain].chars().next_back().unwrap();
            rest = &rest[plain..];
            continue;
        }
        let len = comment(rest).or_else(|| literal(rest, before));
        let taken = &rest[..len.unwrap_or(first.len_utf8())];
        match len {
            Some(_) => blank(taken, &mut out),
            None => out.push(first),
        }
        before = first;
        rest = &rest[taken.len()..];
    }
    out
}

/// Returns the number of bytes at the start of `text` at which no comment or literal can begin.
fn plain_len(text: &str) -> usize {
    let mut rest = text.as_bytes();
    loop {
        match rest {
            [] | [b'/' | b'"' | b'\'', ..] | [b'r', b'"' | b'#', ..] | [b'b', b'r', ..] => {
                return text.len() - rest.len();
            }
            [_, tail @ ..] => rest = tail,
        }
    }
}

fn blank(text: &str, out: &mut String) {
    for byte in text.bytes() {
        out.push(if byte == b'\n' { '\n' } else { ' ' });
    }
}

/// The length of the comment that `text` starts with.
fn comment(text: &str) -> Option<usize> {
    if text.starts_with("//") {
        return Some(text.find('\n').unwrap_or(text.len()));
    }
    if !text.starts_with("/*") {
        return None;
    }
    let mut depth = 0;
    for at in 0..text.len() - 1 {
        match &text.as_bytes()[at..at + 2] {
            b"/*" => depth += 1,
            b"*/" => depth -= 1,
            _ => {}
        }
        if depth == 0 {
            return Some(at + 2);
        }
    }
    Some(text.len())
}

/// The length of the text or character literal that `text` starts with.
fn literal(text: &str, before: char) -> Option<usize> {
    if let Some(inside) = text.strip_prefix('"') {
        return Some(1 + quoted(inside, '"'));
    }
    let starts_word = !before.is_alphanumeric() && before != '_';
    let raw = text.strip_prefix("br").or_else(|| text.strip_prefix('r'));
    if let Some(raw) = raw.filter(|_| starts_word) {
        let hashes = raw.bytes().take_while(|b| *b == b'#').count();
        if raw[hashes..].starts_with('"') {
            let end = format!("\"{}", "#".repeat(hashes));
            let start = text.len() - raw.len() + hashes + 1;
            let inside = text[start..].find(&end).map(|at| at + end.len());
            return Some(start + inside.unwrap_or(text.len() - start));
        }
    }
    let inside = text.strip_prefix('\'')?;
    let mut chars = inside.chars();
    match (chars.next()?, chars.next()?) {
        ('\\', _) => Some(1 + quoted(inside, '\'')),
        (one, '\'') => Some(one.len_utf8() + 2),
        _ => None, // A lifetime.
    }
}

/// The length up to the closing quote, which is included.
fn quoted(inside: &str, quote: char) -> usize {
    let mut escaped = false;
    for (at, c) in inside.char_indices() {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            _ if c == quote => return at + 1,
            _ => {}
        }
    }
    inside.len()
}

#[test]
fn comments_and_literals_are_blanked() {
    for (raw, code) in [
        ("a // b\nc", "a     \nc"),
        ("a /* /* b */ */ c", "a               c"),
        (r#"f("a\"b") g"#, "f(      ) g"),
        ("f(r\"a\\\") g", "f(     ) g"),
        ("r#\"a\"b\"# g", "         g"),
        ("('\"', 'x', '\\'', b'\\n') g", "(   ,    ,     , b    ) g"),
        ("fn f<'a>(x: &'a str) {}", "fn f<'a>(x: &'a str) {}"),
        ("var\"x\"", "var   "),
        ("\"é\n\" g", "   \n  g"),
    ] {
        assert_eq!(blanked(raw), code, "{raw}");
    }
}

#[test]
fn every_path_that_a_file_uses_is_found() {
    let code = "use crate::a::{b, c::{D, e::F}, g as h,\n};\nsuper::x(super::super::Y::new);\n\
        pub(in crate::q) fn f() { mycrate::z() }\n#[cfg(test)]\nmod tests { use crate::t; }";
    let paths = |path| Source::new(path, code).dependencies().into_iter().map(|(_, path)| path);
    let mut found: Vec<String> = paths("src/m/n/o.rs").collect();
    found.sort();
    assert_eq!(found, ["a::b", "a::c::D", "a::c::e::F", "a::g", "m::Y::new", "m::n::x", "q"]);
    assert!(paths("src/m/n/mod.rs").any(|path| path == "m::x"));
}
