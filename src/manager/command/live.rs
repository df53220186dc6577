//! The live view.
//!
//! On a terminal, the view repeatedly requests a frame from the manager and draws it. On any other
//! output, it prints the status table once. In both cases a line of input ends the view.
//!
//! The standard library can't wait for input and for state changes at the same time, so the view
//! polls: it redraws after each short wait for input. Ctrl-C is safe at any time; see [`Screen`].

use std::io::{self, IsTerminal, Write};
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use crate::base::error::Result;
use crate::base::text;
use crate::base::time_zone::Zone;
use crate::base::units::format_age;
use crate::manager::command::control_client::FRAME;
use crate::manager::command::status::RESULTS_REQUEST;
use crate::sys::terminal::{Lines, Screen, can_draw, size, streams};
use crate::sys::{clock, log};

const FRAME_INTERVAL: Duration = Duration::from_millis(250);
/// Number of frames between terminal size checks.
const FRAMES_PER_SIZE_CHECK: usize = 4;
/// Number of frames between two full redraws, which erase stray output such as kernel messages.
const FRAMES_PER_REDRAW: usize = 120;

/// A function that sends a control request to a manager and returns the response.
pub type AskManager<'a> = dyn Fn(&[&str]) -> Result<String> + 'a;

/// Shows the live view on stdout until the user leaves, the input ends or the output is closed.
/// Times are shown in `zone`, which defaults to the fleet's time zone.
pub fn run(ask: &AskManager, lines: &Lines, zone: Option<&Zone>) {
    show(ask, lines, zone, OtherInput::Ignored);
}

/// What the view does with a line that neither turns a page nor asks to leave.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OtherInput {
    Ignored,
    /// The line ends the view, and is returned to the caller.
    Returned,
}

/// Like [`run`], but may return the line that has ended the view.
pub(super) fn show(
    ask: &AskManager,
    lines: &Lines,
    zone: Option<&Zone>,
    other_input: OtherInput,
) -> Option<String> {
    let out = streams::stdout();
    let last_line = if can_draw() {
        let _pause = io::stderr().is_terminal().then(log::Pause::begin);
        draw_frames(ask, lines, zone, other_input, out)
    } else {
        print_once(ask, lines, out)
    };
    // Ignore write errors, which only mean that the output was closed.
    last_line.ok().filter(|line| other_input == OtherInput::Returned && !asks_to_leave(line))
}

fn asks_to_leave(line: &str) -> bool {
    matches!(&*line.trim().to_lowercase(), "" | "<" | "q" | "quit" | "exit")
}

/// Prints the status table, and returns the next line of input.
fn print_once(ask: &AskManager, lines: &Lines, mut out: impl Write) -> io::Result<String> {
    let table = ask(&[RESULTS_REQUEST]);
    let table = table.unwrap_or_else(|error| format!("{error}\n"));
    out.write_all(table.as_bytes())?;
    out.flush()?;
    Ok(lines.recv().unwrap_or_default())
}

/// Repeatedly requests a frame from the manager and draws it, until the user leaves or the input
/// ends. Returns the last line of input.
///
/// If the first request fails, prints the error and returns. After that, failed requests are retried
/// while the last frame stays on the screen.
fn draw_frames(
    ask: &AskManager,
    lines: &Lines,
    zone: Option<&Zone>,
    other_input: OtherInput,
    mut out: impl Write,
) -> io::Result<String> {
    let mut terminal = size();
    let mut screen = Screen::enter(&mut out, terminal.rows)?;
    // Honour the `NO_COLOR` convention (https://no-color.org).
    let no_colour = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let colour = if no_colour { "" } else { "colour" };
    // The page number needs no bounds check, because the manager wraps it around if it is negative
    // or past the last page.
    let mut page = 0i32;
    let mut last_frame = String::new();
    let mut unreachable_since = None;

    for frame_number in 1.. {
        let previous_size = terminal;
        if frame_number % FRAMES_PER_SIZE_CHECK == 0 {
            terminal = size();
        }
        if terminal != previous_size || frame_number % FRAMES_PER_REDRAW == 0 {
            screen.invalidate();
        }

        let columns = terminal.columns.to_string();
        let rows = terminal.rows.to_string();
        let page_text = page.to_string();
        let mut request = vec![FRAME, &page_text, &columns, &rows, colour];
        request.extend(zone.map(Zone::name));
        match ask(&request) {
            Ok(frame) => {
                screen.draw(&frame)?;
                last_frame = frame;
                unreachable_since = None;
            }
            Err(error) if last_frame.is_empty() => {
                screen.leave()?;
                return writeln!(out, "{error}").map(|()| String::new());
            }
            Err(_) => {
                // The manager may just be restarting, so keep the last frame and replace its header.
                let since = *unreachable_since.get_or_insert_with(clock::mono);
                let age = format_age(clock::mono().since(since));
                let header = format!("No manager for {age}, trying again. Enter: leave");
                let body = last_frame.split_once('\n').map_or("", |(_, body)| body);
                screen.draw(&format!("\x1b[H{}\n{body}", text::fit(&header, terminal.columns)))?;
            }
        }

        let line = match lines.recv_timeout(FRAME_INTERVAL) {
            Ok(line) => line,
            Err(RecvTimeoutError::Timeout) => continue,
            Err(RecvTimeoutError::Disconnected) => String::new(),
        };
        // The terminal has echoed the input over the frame, so force a full redraw.
        screen.invalidate();
        match &*line.trim().to_lowercase() {
            "n" => page += 1,
            "p" => page -= 1,
            _ if asks_to_leave(&line) || other_input == OtherInput::Returned => {
                return screen.leave().map(|()| line);
            }
            _ => {}
        }
    }
    Ok(String::new())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::error::Error;
    use crate::sys::terminal::lines;

    #[test]
    fn input_lines_turn_pages_and_end_the_view() {
        for (text, last_page) in [("\n", "0"), ("what\nn\nn\np\n\n", "1"), ("p\nexit\n", "-1")] {
            let (mut out, asked) = (Vec::new(), std::cell::RefCell::new(String::new()));
            let ask = |words: &[&str]| {
                *asked.borrow_mut() = words[1].to_string();
                Ok("a frame".to_string())
            };
            let input = lines(text.as_bytes()).unwrap();
            draw_frames(&ask, &input, None, OtherInput::Ignored, &mut out).unwrap();
            assert_eq!(*asked.borrow(), last_page, "{text:?}");
            assert!(String::from_utf8(out).unwrap().contains("a frame"));
        }
    }

    #[test]
    fn a_line_for_the_menu_ends_the_view_only_on_request() {
        for (other_input, expected) in [(OtherInput::Returned, "4"), (OtherInput::Ignored, "q")] {
            let input = lines(&b"n\n4\nq\n"[..]).unwrap();
            let ask = |_: &[&str]| Ok("a frame".to_string());
            assert_eq!(draw_frames(&ask, &input, None, other_input, io::sink()).unwrap(), expected);
        }
    }

    #[test]
    fn the_view_ends_with_an_error_if_no_manager_runs() {
        let (lines, mut out) = (lines(io::empty()).unwrap(), Vec::new());
        let ask = |_: &[&str]| Err(Error::new("no manager runs"));
        draw_frames(&ask, &lines, None, OtherInput::Ignored, &mut out).unwrap();
        assert!(String::from_utf8(out).unwrap().ends_with("no manager runs\n"));
    }
}
