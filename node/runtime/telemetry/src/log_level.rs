//! The log level of the process: the requested one while it lasts, otherwise the configured one.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Puts a level into force, or returns why it is invalid.
pub type Apply = Box<dyn Fn(&str) -> Result<(), String> + Send + Sync>;

static LEVELS: Mutex<Option<Levels>> = Mutex::new(None);

struct Levels {
    apply: Apply,
    configured: String,
    /// With its end.
    requested: Option<(String, Option<Instant>)>,
}

impl Levels {
    fn in_force(&self) -> &str {
        self.requested.as_ref().map_or(&self.configured, |(level, _)| level)
    }

    fn request(&mut self, level: Option<String>, end: Option<Instant>) -> Result<String, String> {
        (self.apply)(level.as_ref().unwrap_or(&self.configured))?;
        self.requested = level.map(|level| (level, end));
        Ok(self.in_force().to_owned())
    }

    fn update(&mut self, configured: &str, now: Instant) -> Result<(), String> {
        let before = self.in_force().to_owned();
        configured.clone_into(&mut self.configured);
        self.requested.take_if(|(_, end)| end.is_some_and(|end| end <= now));
        if self.in_force() == before { Ok(()) } else { (self.apply)(self.in_force()) }
    }
}

/// Makes the level changeable. `configured` is in force already.
pub fn install(configured: String, apply: Apply) {
    *LEVELS.lock() = Some(Levels { apply, configured, requested: None });
}

/// Requests a level, without an end or for a time. `None` ends the request. Returns the level in force.
pub fn request(level: Option<String>, duration: Option<Duration>) -> Result<String, String> {
    let end = duration.and_then(|duration| Instant::now().checked_add(duration));
    LEVELS.lock().as_mut().ok_or("this process has a fixed log level")?.request(level, end)
}

/// Sets the configured level, and ends a request whose time has passed. Must be called periodically.
pub fn update(configured: &str) -> Result<(), String> {
    LEVELS.lock().as_mut().map_or(Ok(()), |levels| levels.update(configured, Instant::now()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn request_takes_precedence_until_its_end() {
        let applied = Arc::new(Mutex::new(Vec::new()));
        let record = Arc::clone(&applied);
        let apply: Apply = Box::new(move |level| {
            if level == "loud" {
                return Err("invalid".to_owned());
            }
            record.lock().push(level.to_owned());
            Ok(())
        });
        let mut levels = Levels { apply, configured: "info".to_owned(), requested: None };
        let (now, minute) = (Instant::now(), Duration::from_mins(1));
        assert_eq!(levels.request(Some("debug".to_owned()), Some(now + minute)).unwrap(), "debug");
        levels.request(Some("loud".to_owned()), None).unwrap_err();
        levels.update("warn", now).unwrap();
        assert_eq!(*applied.lock(), ["debug"]);
        levels.update("warn", now + minute).unwrap();
        assert_eq!(*applied.lock(), ["debug", "warn"]);
    }
}
