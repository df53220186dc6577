//! Punycode encoding of internationalized host names (RFC 3492).

use crate::base::text::Join;
use std::borrow::Cow;

/// Maximum length in bytes of a host name in dotted form (RFC 1035, section 2.3.4).
pub const HOST_LEN_MAX: usize = 253;

// Punycode parameters from RFC 3492, section 5.
const BASE: u32 = 36;
const INITIAL_N: u32 = 128;
const INITIAL_BIAS: u32 = 72;

/// Converts a host name to ASCII, replacing each non-ASCII label with its `xn--` form.
///
/// Text that cannot be a host name is returned unchanged.
pub fn host_to_ascii(host: &str) -> Cow<'_, str> {
    if host.is_ascii()
        || host.len() > HOST_LEN_MAX
        || !host.chars().all(|c| c.is_alphanumeric() || ".-_".contains(c))
    {
        return host.into();
    }
    host.split('.').map(label_to_ascii).join(".").into()
}

fn label_to_ascii(label: &str) -> String {
    let label = label.to_lowercase();
    if label.is_ascii() { label } else { format!("xn--{}", encode(&label)) }
}

/// Encodes one label (section 6.3): its ASCII characters, then a delta for each other code point.
fn encode(label: &str) -> String {
    let mut out: String = label.chars().filter(char::is_ascii).collect();
    let ascii_count = out.len() as u32;
    if ascii_count > 0 {
        out.push('-');
    }

    let code_points: Vec<u32> = label.chars().map(u32::from).collect();
    let mut next_code_point = INITIAL_N;
    let mut delta = 0;
    let mut bias = INITIAL_BIAS;
    let mut handled = ascii_count;
    while let Some(smallest) = code_points.iter().copied().filter(|c| *c >= next_code_point).min() {
        delta += (smallest - next_code_point) * (handled + 1);
        for &code_point in &code_points {
            if code_point < smallest {
                delta += 1;
            } else if code_point == smallest {
                push_number(&mut out, delta, bias);
                bias = adapt_bias(delta, handled + 1, handled == ascii_count);
                delta = 0;
                handled += 1;
            }
        }
        delta += 1;
        next_code_point = smallest + 1;
    }
    out
}

/// Appends `number` as a generalized variable-length integer (section 3.3).
fn push_number(out: &mut String, mut number: u32, bias: u32) {
    for position in 1.. {
        let threshold = (BASE * position).saturating_sub(bias).clamp(1, 26);
        if number < threshold {
            out.push(digit(number));
            return;
        }
        out.push(digit(threshold + (number - threshold) % (BASE - threshold)));
        number = (number - threshold) / (BASE - threshold);
    }
}

/// Converts a digit to its character: `a` to `z` for 0 to 25, and `0` to `9` for 26 to 35.
fn digit(value: u32) -> char {
    char::from_digit((value + 10) % BASE, BASE).unwrap_or('0')
}

/// Computes the bias for the next delta (section 6.1).
fn adapt_bias(delta: u32, count: u32, is_first: bool) -> u32 {
    let mut delta = if is_first { delta / 700 } else { delta / 2 };
    delta += delta / count;
    let mut steps = 0;
    while delta > 455 {
        delta /= BASE - 1;
        steps += BASE;
    }
    steps + BASE * delta / (delta + 38)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_with_other_letters_get_the_form_of_the_dns() {
        for (host, expected) in [
            ("bücher.example", "xn--bcher-kva.example"),
            ("Müller.de", "xn--mller-kva.de"),
            ("例え.jp", "xn--r8jz45g.jp"),
            ("пример.испытание", "xn--e1afmkfd.xn--80akhbyknj4f"),
            ("WWW.example.org", "WWW.example.org"),
            ("a b–c", "a b–c"),
        ] {
            assert_eq!(host_to_ascii(host), expected);
        }
    }
}
