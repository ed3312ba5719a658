//! Tests Rempart on Kubernetes, and Kubernetes on Rempart. The tests with a cluster run in soak parts.

mod chart;
mod cloud;
mod cluster;
mod csi;
mod guide;
mod rendering;
mod tenant;

/// Returns the blocks of commands in a section of a guide.
fn commands(guide: &'static str, section: &str) -> Vec<&'static str> {
    let (_, text) = guide.split_once(&format!("\n## {section}\n")).expect("the section exists");
    let text = text.split("\n## ").next().unwrap_or_default();
    text.split("```").skip(1).step_by(2).map(|block| block.trim_start_matches("sh")).collect()
}
