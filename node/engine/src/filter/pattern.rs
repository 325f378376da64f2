//! Stream patterns: `*` matches any number of characters, also none; `?` matches one character; `\` escapes the next
//! character. A character is a Unicode scalar value. A pattern must match the whole name.

/// A compiled stream pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pattern {
    tokens: Vec<Token>,
}

/// An element of a pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Token {
    /// Exactly this character.
    Literal(char),
    /// One character.
    One,
    /// Any number of characters. Never occurs twice in a row.
    Run,
}

/// The pattern ends with a `\` that escapes nothing. The offset counts bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("ends with a single \\ at byte {offset}; write \\\\ to match a backslash")]
pub struct LoneEscape {
    pub offset: usize,
}

impl Pattern {
    /// Compiles a pattern. Every text is valid, except one that ends with a single `\`.
    pub fn new(pattern: &str) -> Result<Self, LoneEscape> {
        let mut tokens = Vec::with_capacity(pattern.len());
        let mut characters = pattern.char_indices();
        while let Some((offset, character)) = characters.next() {
            let token = match character {
                '*' => Token::Run,
                '?' => Token::One,
                '\\' => match characters.next() {
                    Some((_, escaped)) => Token::Literal(escaped),
                    None => return Err(LoneEscape { offset }),
                },
                literal => Token::Literal(literal),
            };
            // Two runs in a row match the same names as one, and only take more time.
            if !(token == Token::Run && tokens.last() == Some(&Token::Run)) {
                tokens.push(token);
            }
        }
        Ok(Self { tokens })
    }

    /// Whether the pattern matches the whole name.
    ///
    /// Matches greedily and remembers only the latest run. If the tokens after it do not match, the latest run takes
    /// one more character. Earlier runs need not be tried again, because the latest run can take the same characters.
    /// So the time is at most the product of both lengths, and linear for patterns with a single run.
    pub fn matches(&self, name: &str) -> bool {
        let mut at_token = 0;
        let mut at_byte = 0;
        // The latest run: the index of the next token, and the offset of the first byte that the run has not taken.
        let mut run: Option<(usize, usize)> = None;
        loop {
            let character = name[at_byte..].chars().next();
            match (self.tokens.get(at_token), character) {
                (None, None) => return true,
                (Some(Token::Run), _) => {
                    at_token += 1;
                    run = Some((at_token, at_byte));
                    continue;
                }
                (Some(Token::One), Some(character)) => {
                    at_token += 1;
                    at_byte += character.len_utf8();
                    continue;
                }
                (Some(Token::Literal(literal)), Some(character)) if *literal == character => {
                    at_token += 1;
                    at_byte += character.len_utf8();
                    continue;
                }
                _ => {}
            }
            let Some((behind, taken)) = run else { return false };
            let Some(character) = name[taken..].chars().next() else { return false };
            at_byte = taken + character.len_utf8();
            at_token = behind;
            run = Some((behind, at_byte));
        }
    }

    /// Whether this pattern matches every name that the other one matches. Matches the tokens of the other pattern as
    /// [`Self::matches`] matches characters. In rare cases it returns false although that is so.
    pub fn covers(&self, other: &Self) -> bool {
        let (own, mut other) = (self.with_runs_last(), other.with_runs_last());
        if other == [Token::Run] {
            // No name is empty.
            other.insert(0, Token::One);
        }
        let (mut at_own, mut at_other, mut run) = (0, 0, None);
        loop {
            match (own.get(at_own), other.get(at_other)) {
                (None, None) => return true,
                (Some(Token::Run), _) => {
                    at_own += 1;
                    run = Some((at_own, at_other));
                }
                (Some(token), Some(covered))
                    if token == covered || (*token == Token::One && *covered != Token::Run) =>
                {
                    (at_own, at_other) = (at_own + 1, at_other + 1);
                }
                _ => match run {
                    Some((behind, taken)) if taken < other.len() => {
                        (at_own, at_other) = (behind, taken + 1);
                        run = Some((at_own, at_other));
                    }
                    _ => return false,
                },
            }
        }
    }

    /// The tokens with `?*` in place of `*?`, which matches the same names.
    fn with_runs_last(&self) -> Vec<Token> {
        let mut tokens = self.tokens.clone();
        for part in tokens.split_mut(|token| matches!(token, Token::Literal(_))) {
            part.sort_by_key(|token| *token == Token::Run);
        }
        tokens
    }

    /// The literal text with which every matching name begins.
    pub fn literal_prefix(&self) -> String {
        let literals = self.tokens.iter().map_while(|token| match token {
            Token::Literal(character) => Some(*character),
            Token::One | Token::Run => None,
        });
        literals.collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn check(pattern: &str, covered: &[&str], not_covered: &[&str]) {
        let compiled = Pattern::new(pattern).unwrap();
        for name in covered {
            assert!(compiled.matches(name), "{pattern:?} covers {name:?}");
        }
        for name in not_covered {
            assert!(!compiled.matches(name), "{pattern:?} does not cover {name:?}");
        }
    }

    #[test]
    fn pattern_must_match_whole_name() {
        check("orders-*", &["orders-1", "orders-"], &["orders", "my-orders-1", "Orders-1"]);
        check("*-completed", &["a-completed", "-completed"], &["a-completed-2", "completed"]);
        check("orders-*-v2", &["orders-a-v2", "orders--v2", "orders-a-v2-v2"], &["orders-v2"]);
        check("a?c", &["abc", "aéc", "a🦀c", "a?c"], &["ac", "abbc"]);
        check("*", &["", "a", "a*b"], &[]);
        check("?*", &["a", "ab"], &[""]);
        check("**a**", &["a", "bab"], &["", "b"]);
        check("*a*b*c*", &["abc", "xaxbxcx", "aabbcc"], &["acb", "ab"]);
        check("", &[""], &["a"]);
    }

    #[test]
    fn backslash_escapes_the_next_character() {
        check(r"a\*b", &["a*b"], &["aXb", r"a\*b"]);
        check(r"a\?b", &["a?b"], &["aXb"]);
        check(r"a\\b", &[r"a\b"], &["ab", r"a\\b"]);
        check(r"\a", &["a"], &[r"\a"]);
        check(r"\é*", &["éa"], &["e"]);
    }

    #[test]
    fn trailing_backslash_is_refused_with_its_offset() {
        assert_eq!(Pattern::new("\\"), Err(LoneEscape { offset: 0 }));
        assert_eq!(Pattern::new("é-\\"), Err(LoneEscape { offset: 3 }));
        assert_eq!(Pattern::new(r"a\\\"), Err(LoneEscape { offset: 3 }));
        assert!(Pattern::new(r"a\\").is_ok());
    }

    #[test]
    fn literal_prefix_ends_at_first_wildcard() {
        for (pattern, prefix) in
            [("orders-*", "orders-"), ("a?", "a"), ("*", ""), (r"a\*b*", "a*b"), ("abc", "abc")]
        {
            assert_eq!(Pattern::new(pattern).unwrap().literal_prefix(), prefix, "{pattern:?}");
        }
    }

    #[test]
    fn wider_pattern_covers_narrower_one() {
        for (wide, narrow, expected) in [
            ("*", "audit-*", true),
            ("a*", "a*", true),
            ("a-*", "a-?-*", true),
            ("*-v2", "a*-v2", true),
            ("*?", "*", true),
            ("a?*", "a*?", true),
            ("a-?", "a-*", false),
            ("a-*", "*", false),
            ("a-*", "*-v2", false),
            (r"a\*", "a*", false),
        ] {
            let covers = Pattern::new(wide).unwrap().covers(&Pattern::new(narrow).unwrap());
            assert_eq!(covers, expected, "{wide} {narrow}");
        }
    }

    /// A simple and slow matcher for comparison.
    fn covers(tokens: &[Token], name: &[char]) -> bool {
        match (tokens.split_first(), name.split_first()) {
            (None, None) => true,
            (Some((Token::Run, rest)), after) => {
                covers(rest, name) || after.is_some_and(|(_, after)| covers(tokens, after))
            }
            (Some((Token::One, rest)), Some((_, after))) => covers(rest, after),
            (Some((Token::Literal(literal), rest)), Some((character, after))) => {
                literal == character && covers(rest, after)
            }
            _ => false,
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]

        #[test]
        fn patterns_agree_with_simple_matcher(
            pattern in "[ab*?é]{0,10}(\\\\[*?a])?[ab*]{0,3}",
            name in "[abé*?]{0,12}",
        ) {
            let compiled = Pattern::new(&pattern).unwrap();
            let characters: Vec<char> = name.chars().collect();
            prop_assert_eq!(compiled.matches(&name), covers(&compiled.tokens, &characters));
            if compiled.matches(&name) {
                prop_assert!(name.starts_with(&compiled.literal_prefix()));
            }
        }

        #[test]
        fn covering_pattern_matches_the_same_names(
            wide in "[ab*?]{1,4}",
            narrow in "[ab*?]{1,4}",
            name in "[ab]{1,4}",
        ) {
            let (wide, narrow) = (Pattern::new(&wide).unwrap(), Pattern::new(&narrow).unwrap());
            prop_assert!(!wide.covers(&narrow) || !narrow.matches(&name) || wide.matches(&name));
        }

        #[test]
        fn matching_never_panics(pattern: String, name: String) {
            if let Ok(compiled) = Pattern::new(&pattern) {
                compiled.matches(&name);
            }
        }
    }
}
