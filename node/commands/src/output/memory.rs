//! The memory usage and the memory level of a node.

use reckon_api::v1;

use crate::failure::Failure;
use crate::format::{FAINT, STRONG};
use crate::output::{self, Output};

/// Prints a change of the memory level of a node.
pub fn print_notice(notice: &v1::MemoryNotice, output: &mut Output) -> Result<(), Failure> {
    let (before, now) = (level(notice.level_before()), level(notice.level()));
    if output.is_json() {
        return output.json(&serde_json::json!({
            "node_id": notice.node_id,
            "name": notice.name,
            "memory_level": now,
            "memory_level_before": before,
            "used_bytes": notice.used_bytes,
            "total_bytes": notice.total_bytes,
            "at_us": notice.at_us,
        }));
    }
    let time = output.paint(&output::time(notice.at_us), FAINT);
    let to = output.paint(&format!("{now:<8}"), STRONG);
    let name = output::escape_control(&notice.name);
    output.line(&format!(
        "{time}  {to}  memory of node {} {name}: {} of {} are in use",
        notice.node_id,
        percent(notice.used_bytes, notice.total_bytes),
        mebibytes(notice.total_bytes)
    ))
}

pub const fn level(level: v1::MemoryLevel) -> &'static str {
    match level {
        v1::MemoryLevel::Unspecified => "unknown",
        v1::MemoryLevel::Normal => "normal",
        v1::MemoryLevel::Elevated => "elevated",
        v1::MemoryLevel::Critical => "critical",
    }
}

pub fn mebibytes(bytes: u64) -> String {
    format!("{} MiB", bytes >> 20)
}

pub fn percent(used: u64, total: u64) -> String {
    format!("{} %", used.saturating_mul(100) / total.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    #[test]
    fn notice_is_printed_on_one_line() {
        let notice = v1::MemoryNotice {
            node_id: 2,
            name: "orders-1".to_owned(),
            level: v1::MemoryLevel::Elevated.into(),
            level_before: v1::MemoryLevel::Normal.into(),
            used_bytes: 192 << 20,
            total_bytes: 256 << 20,
            at_us: 1_700_000_000_123_456,
        };
        let (mut output, written) = Output::to_memory(Format::Text);
        print_notice(&notice, &mut output).unwrap();
        assert_eq!(
            written.text(),
            "2023-11-14T22:13:20.123Z  elevated  memory of node 2 orders-1: 75 % of 256 MiB are in use\n"
        );
    }
}
