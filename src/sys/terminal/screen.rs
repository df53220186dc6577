//! Draws full-screen frames on a terminal.
//!
//! Each frame is a single write. After the first frame only the changed lines are sent, because a
//! serial console displays only about a thousand characters per second. The previous screen
//! contents are pushed into the scrollback, and later output continues below the last frame.
//!
//! The alternate screen is deliberately not used, and the cursor is hidden only within a write.
//! There are no signal handlers, so Ctrl-C can end the program between any two frames and must
//! leave the terminal usable.

use std::io::{self, Write};

/// The escape sequences sent before and after a full redraw. `HIDE` hides the cursor. `SHOW` shows
/// the cursor again, two columns past the end of the frame, where typed input appears.
const HIDE: &str = "\x1b[?25l";
const SHOW: &str = "\x1b[2C\x1b[?25h";
/// `SAVE` is sent before a partial redraw, and `RESTORE` after it. Together they preserve the
/// cursor position, so that the user can keep typing.
const SAVE: &str = "\x1b[?25l\x1b7";
const RESTORE: &str = "\x1b8\x1b[?25h";
/// Moves the cursor to the bottom line and clears it.
const LEAVE: &str = "\x1b[999;1H\x1b[K";

/// A terminal on which frames are drawn. An error from any of its methods means that the output has
/// been closed.
#[derive(Debug)]
pub struct Screen<W: Write> {
    out: W,
    /// The lines of the last frame, or empty if the terminal's contents are unknown.
    shown: Vec<String>,
}

impl<W: Write> Screen<W> {
    /// Prepares the terminal for drawing by scrolling its current contents out of view. `rows` is
    /// the terminal's height.
    pub fn enter(out: W, rows: usize) -> io::Result<Screen<W>> {
        let mut screen = Screen { out, shown: Vec::new() };
        screen.write(&"\n".repeat(rows))?;
        Ok(screen)
    }

    /// Forces a full redraw of the next frame, for use after other output to the terminal.
    pub fn invalidate(&mut self) {
        self.shown.clear();
    }

    /// Draws a frame.
    ///
    /// Newlines are replaced with `ESC [ E` (CNL in ECMA-48), which never scrolls. This also keeps
    /// line-buffered stdout from splitting the frame into several writes.
    pub fn draw(&mut self, frame: &str) -> io::Result<()> {
        let lines: Vec<String> = frame.split('\n').map(str::to_string).collect();
        let previous = std::mem::replace(&mut self.shown, lines);
        if previous.len() != self.shown.len() {
            return self.write(&format!("{HIDE}{}{SHOW}", frame.replace('\n', "\x1b[E")));
        }
        let changed = self.shown.iter().enumerate().filter(|(index, it)| **it != previous[*index]);
        let changes: String =
            changed.map(|(index, it)| format!("\x1b[{};1H{it}", index + 1)).collect();
        if changes.is_empty() { Ok(()) } else { self.write(&format!("{SAVE}{changes}{RESTORE}")) }
    }

    /// Moves the cursor below the last frame, so that later output appears there.
    pub fn leave(mut self) -> io::Result<()> {
        self.write(LEAVE)
    }

    fn write(&mut self, text: &str) -> io::Result<()> {
        self.out.write_all(text.as_bytes()).and_then(|()| self.out.flush())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pipe that breaks after so many writes.
    struct Pipe {
        writes_left: usize,
    }

    impl Write for Pipe {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let broken = || io::Error::from(io::ErrorKind::BrokenPipe);
            self.writes_left = self.writes_left.checked_sub(1).ok_or_else(broken)?;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn entering_drawing_and_leaving_are_each_written_once() {
        let mut out = Vec::new();
        let mut screen = Screen::enter(&mut out, 3).unwrap();
        screen.draw("\x1b[Hone\ntwo").unwrap();
        screen.leave().unwrap();
        let expected = format!("\n\n\n{HIDE}\x1b[Hone\x1b[Etwo{SHOW}{LEAVE}");
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }

    #[test]
    fn only_what_has_changed_is_drawn_again() {
        for (old, new, expected) in [
            ("\x1b[Hone\x1b[K\ntwo\x1b[K\x1b[J", "\x1b[Hone\x1b[K\ntwo\x1b[K\x1b[J", ""),
            ("a\nup 23s\x1b[K\nb", "a\nup 24s\x1b[K\nb", "\x1b[2;1Hup 24s\x1b[K"),
            ("one", "one\ntwo", "whole"),
        ] {
            let mut out = Vec::new();
            let mut screen = Screen::enter(&mut out, 0).unwrap();
            screen.draw(old).unwrap();
            screen.draw(new).unwrap();
            let out = String::from_utf8(out).unwrap();
            let whole = |frame: &str| format!("{HIDE}{}{SHOW}", frame.replace('\n', "\x1b[E"));
            let changes = match expected {
                "" => String::new(),
                "whole" => whole(new),
                changes => format!("{SAVE}{changes}{RESTORE}"),
            };
            assert_eq!(out, whole(old) + &changes, "{old:?} to {new:?}");
        }
    }

    #[test]
    fn a_frame_is_drawn_whole_after_others_have_written_to_the_terminal() {
        let mut out = Vec::new();
        let mut screen = Screen::enter(&mut out, 0).unwrap();
        screen.draw("one\ntwo").unwrap();
        screen.invalidate();
        screen.draw("one\ntwo").unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), format!("{HIDE}one\x1b[Etwo{SHOW}").repeat(2));
    }

    #[test]
    fn a_program_killed_between_frames_leaves_a_usable_terminal() {
        let mut out = Vec::new();
        let mut screen = Screen::enter(&mut out, 3).unwrap();
        screen.draw("\x1b[Hone").unwrap();
        // If the program is killed here, nothing more is written.
        let out = String::from_utf8(out).unwrap();
        assert!(out.ends_with("\x1b[?25h"), "{out:?}");
        assert!(!out.contains("\x1b[?1049h"), "{out:?}");
    }

    #[test]
    fn drawing_to_a_broken_pipe_returns_an_error() {
        let mut screen = Screen::enter(Pipe { writes_left: 1 }, 24).unwrap();
        let error = screen.draw("frame").unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
    }
}
