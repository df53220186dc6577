//! Enums whose variants are represented by keywords in files, on command lines and on the wire.

/// Declares an enum with a keyword per variant, and derives its parsing, formatting and JSON form.
/// `FromStr` also accepts a lower-case keyword in any other case.
///
/// ```text
/// words! {
///     /// The kind of program that sent a message.
///     pub enum Role {
///         Agent = "agent",
///         Manager = "manager",
///     }
/// }
/// ```
macro_rules! words {
    ($(#[$about:meta])* $visibility:vis enum $name:ident { $($(#[$meta:meta])* $value:ident = $word:literal,)* }) => {
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        $visibility enum $name { $($(#[$meta])* $value,)* }

        impl $name {
            /// All variants, in declaration order.
            pub const ALL: [$name; [$($word),*].len()] = [$($name::$value),*];

            pub fn as_str(self) -> &'static str {
                match self { $($name::$value => $word,)* }
            }

            pub fn from_word(word: &str) -> Option<$name> {
                $name::ALL.into_iter().find(|value| value.as_str() == word)
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.as_str())
            }
        }

        $crate::base::json::text_fields!($name);

        impl std::str::FromStr for $name {
            type Err = String;

            fn from_str(word: &str) -> std::result::Result<$name, String> {
                let found = $name::from_word(word).or_else(|| $name::from_word(&word.to_ascii_lowercase()));
                found.ok_or_else(|| $crate::base::keyword::expected_one_of(&[$($word),*]))
            }
        }
    };
}

pub(crate) use words;

/// Formats an error that lists the valid keywords: `expected "a", "b" or "c"`.
pub fn expected_one_of(words: &[&str]) -> String {
    let words: Vec<String> = words.iter().map(|word| format!("\"{word}\"")).collect();
    let [first @ .., last] = &words[..] else {
        return "expected nothing".to_string();
    };
    format!("expected {} or {last}", first.join(", "))
}
