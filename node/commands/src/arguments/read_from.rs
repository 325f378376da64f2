//! Where a read starts, as an option of the command line.

use std::str::FromStr;

use reckon_api::v1;

use crate::arguments::time::Moment;

/// Where a read starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum From {
    At(u64),
    Start,
    End,
    Time(Moment),
}

impl FromStr for From {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "start" | "beginning" => return Ok(Self::Start),
            "end" => return Ok(Self::End),
            _ => {}
        }
        // A plain number is a position or version. Only --since accepts a number as a time.
        if text.bytes().all(|byte| byte.is_ascii_digit())
            && let Ok(number) = text.parse()
        {
            return Ok(Self::At(number));
        }
        text.parse().map(Self::Time).map_err(|_| {
            "must be a number from 0, `start`, `end`, or a time such as -1h".to_owned()
        })
    }
}

impl From {
    pub fn to_message(self) -> v1::ReadFrom {
        use v1::read_from::Kind;
        let kind = match self {
            Self::At(at) => Kind::At(at),
            Self::Start => Kind::Start(true),
            Self::End => Kind::End(true),
            Self::Time(Moment(epoch_us)) => Kind::TimeUs(epoch_us),
        };
        v1::ReadFrom { kind: Some(kind) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_start_has_four_forms() {
        assert_eq!("7".parse(), Ok(From::At(7)));
        assert_eq!("start".parse(), Ok(From::Start));
        assert_eq!("beginning".parse(), Ok(From::Start));
        assert_eq!("end".parse(), Ok(From::End));
        assert_eq!("2023-11-14T22:13:20Z".parse(), Ok(From::Time(Moment(1_700_000_000_000_000))));
        assert!(matches!("-1h".parse(), Ok(From::Time(_))));
        assert!("-1".parse::<From>().is_err());
        assert!("middle".parse::<From>().is_err());
    }
}
