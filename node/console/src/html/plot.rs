//! A small plot of one value over time.

use std::fmt::Write as _;

use maud::{Markup, html};
use reckon_api::v1::ActivitySample;

use super::duration;

const HEIGHT: f64 = 40.0;

/// Draws a step for each sample, from 0 to the highest value. A sample without a value leaves a gap.
pub fn plot(
    title: &str,
    unit: &str,
    samples: &[ActivitySample],
    value: fn(&ActivitySample) -> Option<f64>,
) -> Markup {
    let highest = samples.iter().filter_map(value).reduce(f64::max);
    let (mut line, mut is_open) = (String::new(), false);
    for (x, value) in samples.iter().map(value).enumerate() {
        if let Some((value, highest)) = value.zip(highest) {
            let y = HEIGHT * (1.0 - value / highest.max(f64::MIN_POSITIVE));
            let _ = write!(line, "{}{x} {y:.1}h1", if is_open { 'L' } else { 'M' });
        }
        is_open = value.is_some();
    }
    let span_us = samples
        .first()
        .zip(samples.last())
        .map_or(0, |(first, last)| last.at_us.saturating_sub(first.at_us));
    // The first sample covers an interval too.
    let span_us = span_us + span_us / (samples.len().max(2) as u64 - 1);
    let text = |value: f64| {
        format!("{value:.0$} {unit}", usize::from(value < 100.0 && value.fract() > 0.0))
    };
    html! {
        div {
            dt { (title) }
            dd {
                (samples.last().and_then(value).map_or_else(|| "–".to_owned(), text))
                svg.plot viewBox={ "0 0 " (samples.len().max(1)) " " (HEIGHT) } preserveAspectRatio="none" aria-hidden="true" {
                    path d=(line) {}
                }
                small {
                    @if let Some(highest) = highest {
                        "at most " (text(highest)) @if span_us > 0 { " in the last " (duration(span_us / 1000)) }
                    } @else { "not measured yet" }
                }
            }
        }
    }
}
