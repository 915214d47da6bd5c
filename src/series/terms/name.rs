//! What a collection may be called.

const NAME_BYTES_MAX: usize = 64;

/// Checks a collection's name, which is also that of an InfluxDB database and one level of a topic.
///
/// # Errors
/// The end of a sentence that begins with the name.
pub fn check_collection_name(name: &str) -> Result<(), String> {
    let is_unfit = |c: char| c.is_control() || matches!(c, '/' | '\\' | '+' | '#' | '"');
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.trim() == name && !name.contains(is_unfit) {
        return Ok(());
    }
    Err(format!(
        "is not a name of 1 to {NAME_BYTES_MAX} bytes without / \\ + # \", control characters, or spaces at its ends"
    ))
}
