//! Finds the name that a typing error stands for.

/// Returns the known name that is most similar to `name`, ignoring case.
pub fn nearest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let name = name.to_lowercase();
    known.into_iter().min_by_key(|known| strsim::osa_distance(&name, &known.to_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nearest_ignores_case_and_slips() {
        let known = ["manual", "mm", "main"];
        assert_eq!(
            ["MM", "mian", "manul"].map(|name| nearest(name, known)),
            ["mm", "main", "manual"].map(Some)
        );
        assert_eq!(nearest("mm", []), None);
    }
}
