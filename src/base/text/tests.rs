//! Tests of escaping, truncation and padding.

use super::*;

#[test]
fn html_escapes_markup_and_control_characters() {
    let text = "<b a='1' c=\"2\">&\u{1b}\u{202e}é</b>";
    let shown = "&lt;b a=&#39;1&#39; c=&quot;2&quot;&gt;&amp;\\x1b\\u{202e}é&lt;/b&gt;";
    assert_eq!(escape_html(text), shown);
}

#[test]
fn a_tame_text_can_draw_and_do_nothing_else() {
    for text in ["", "a\nb é\n", "\x1b[H\x1b[1;31mdown\x1b[0m\x1b[K\n\x1b[J"] {
        assert_eq!(sanitize_frame(text), text);
    }
    for (text, expected) in [
        ("\x1b]0;title\x07x", "\\x1b]0;title\\x07x"),
        ("\x1b[6n\x1b[?1049h\x1b[", "\\x1b[6n\\x1b[?1049h\\x1b["),
        ("\x1b[2J\x1b[5;1H# ", "\\x1b[2J\\x1b[5;1H# "),
        ("\r\u{9b}31m\u{202e}é", "\\x0d\\x9b31m\\u{202e}é"),
    ] {
        assert_eq!(sanitize_frame(text), expected);
    }
    assert_eq!(escape_lines("a\n\x1b[Hb\n"), "a\n\\x1b[Hb\n");
}

#[test]
fn texts_are_cut_between_characters() {
    let text = "é".repeat(200);
    for (max, len) in [(0, 0), (1, 0), (2, 2), (301, 300), (400, 400), (999, 400)] {
        assert_eq!(truncate(&text, max).len(), len, "{max}");
    }
}

#[test]
fn control_and_direction_characters_are_escaped() {
    for (text, expected) in [
        ("plain é 水 😀 \\ \"", "plain é 水 😀 \\ \""),
        ("a\nb\r\tc\0", "a\\x0ab\\x0d\\x09c\\x00"),
        ("\u{1b}[31mred\u{1b}]0;title\u{7}", "\\x1b[31mred\\x1b]0;title\\x07"),
        ("\u{7f}\u{80}\u{9b}\u{9f}\u{a0}", "\\x7f\\x80\\x9b\\x9f\u{a0}"),
        ("\u{61c}\u{200e}\u{200f}", "\\u{061c}\\u{200e}\\u{200f}"),
        ("\u{2028}\u{2029}\u{feff}", "\\u{2028}\\u{2029}\\u{feff}"),
        ("\u{2027}\u{202f}\u{2065}\u{206a}", "\u{2027}\u{202f}\u{2065}\u{206a}"),
    ] {
        assert_eq!(escape(text), expected);
    }
    for char in ('\u{202a}'..='\u{202e}').chain('\u{2066}'..='\u{2069}') {
        let escaped = escape(char.encode_utf8(&mut [0; 4])).into_owned();
        assert_eq!(escaped, format!("\\u{{{:04x}}}", u32::from(char)));
    }
}

#[test]
fn harmless_text_is_not_copied_and_nothing_is_escaped_twice() {
    assert!(matches!(escape("web-1 水"), Cow::Borrowed(_)));
    let once = escape("\u{1b}\u{202e}").into_owned();
    assert_eq!(escape(&once), once);
}

#[test]
fn fit_pads_or_cuts_a_text_to_the_width() {
    for (text, columns, fitted) in
        [("ab", 4, "ab  "), ("abc", 3, "abc"), ("äbcd", 3, "äb…"), ("ab", 1, "…"), ("ab", 0, "")]
    {
        assert_eq!(fit(text, columns), fitted, "{text}");
    }
}

#[test]
fn a_misspelling_finds_the_nearest_name() {
    let names = ["name", "address", "interval", "timeout", "retries", "agents"];
    let cases = [
        ("adress", Some("address")),
        ("INTERVAL", Some("interval")),
        ("time_out", Some("timeout")),
        ("agent", Some("agents")),
        ("nme", Some("name")),
        ("host", None),
        ("", None),
        (&"a".repeat(200), None),
    ];
    for (word, want) in cases {
        assert_eq!(closest_match(word, names.into_iter()), want, "{word}");
    }
}

#[test]
fn sentences_are_wrapped_but_commands_are_not() {
    for (text, expected) in [
        ("short\n\nTARGET  STATE", "short\n\nTARGET  STATE\n"),
        ("one two three four five six", "one two three four\n  five six\n"),
        (
            "to add it, run: tcpmon-manager add a=h:1",
            "to add it, run:\n  tcpmon-manager add a=h:1\n",
        ),
        ("run: '/my dir/tcpmon-agent' status", "run:\n  '/my dir/tcpmon-agent' status\n"),
        ("  sudo tcpmon-manager set a slow=1s", "  sudo tcpmon-manager set a slow=1s\n"),
        (
            "for that, type: set web address=h.lan:80",
            "for that, type:\n  set web address=h.lan:80\n",
        ),
        (
            "now run tcpmon-agent join KEY on the other host or here",
            "now run\n  tcpmon-agent join KEY\n  on the other host\n  or here\n",
        ),
        ("run: set a 'title=b, c on d e f'", "run:\n  set a 'title=b, c on d e f'\n"),
        ("tcpmon-agent up: /tcpmon-a/b is gone", "tcpmon-agent up:\n  /tcpmon-a/b is\n  gone\n"),
        ("the job runs: curl -fsS http://h/beat/x", "the job runs:\n  curl -fsS http://h/beat/x\n"),
    ] {
        assert_eq!(wrap_sentences(text, 20), expected);
    }
}
