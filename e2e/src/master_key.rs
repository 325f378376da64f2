//! Master keys for the stores of demonstrations.

use anyhow::{Result, anyhow};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use ring::rand::{SecureRandom as _, SystemRandom};

/// Returns a random master key in base64.
pub fn generate() -> Result<String> {
    let mut key = [0_u8; 32];
    SystemRandom::new().fill(&mut key).map_err(|_| anyhow!("the system gives no random bytes"))?;
    Ok(STANDARD.encode(key))
}
