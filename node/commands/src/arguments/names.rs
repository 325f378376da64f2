//! Finds names in options that will not match what their author meant.

/// A notice if a name has `*`, although its option compares it literally.
pub fn literal_wildcard(option: &str, name: &str) -> Option<String> {
    name.contains('*')
        .then(|| format!("{option} `{name}` is not a pattern: `*` matches only itself"))
}

/// A notice if a prefix or pattern matches only system streams, although the command leaves them out.
pub fn hidden_system(option: &str, name: &str, include_system: bool) -> Option<String> {
    (name.starts_with('$') && !include_system).then(|| {
        format!("{option} `{name}` matches only system streams, which need --include-system")
    })
}
