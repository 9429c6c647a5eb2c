//! The Prometheus text format, version 0.0.4.

use std::fmt::Display;

use observe::Distribution;

use super::{Family, Labels, Values};

/// Returns the text of a scrape.
pub(super) fn encode(families: &[Family]) -> String {
    let mut text = String::new();
    for Family { name, help, values } in families {
        let kind = match values {
            Values::Counter(_) => "counter",
            Values::Gauge(_) => "gauge",
            Values::Histogram(_) => "histogram",
        };
        text += &format!("# HELP {name} {help}\n# TYPE {name} {kind}\n");

        match values {
            Values::Counter(samples) | Values::Gauge(samples) => {
                // Rust would write `inf`.
                text.extend(samples.iter().map(|(labels, value)| match *value {
                    f64::INFINITY => series(name, "", labels, "+Inf"),
                    value => series(name, "", labels, value),
                }));
            }
            Values::Histogram(samples) => {
                for (labels, distribution) in samples {
                    append_histogram(&mut text, name, labels, distribution);
                }
            }
        }
    }
    text
}

/// Appends the buckets, the sum and the count of one distribution.
fn append_histogram(text: &mut String, name: &str, labels: &Labels, distribution: &Distribution) {
    // A bucket of Prometheus is cumulative: it counts all values up to its bound `le`. The last has no bound.
    let bounds = distribution.bounds.iter().map(f64::to_string).chain(["+Inf".to_owned()]);
    let mut count = 0;
    for (bound, in_bucket) in bounds.zip(&distribution.counts) {
        count += in_bucket;
        let bucket_labels = [labels.clone(), vec![("le", bound)]].concat();
        text.push_str(&series(name, "_bucket", &bucket_labels, count));
    }

    text.push_str(&series(name, "_sum", labels, distribution.sum));
    text.push_str(&series(name, "_count", labels, count));
}

/// Returns the line of one sample, with its label values escaped.
fn series(name: &str, suffix: &str, labels: &Labels, value: impl Display) -> String {
    let escaped = |text: &str| text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
    let labels: Vec<_> = labels.iter().map(|(key, text)| format!("{key}=\"{}\"", escaped(text))).collect();
    match labels.is_empty() {
        true => format!("{name}{suffix} {value}\n"),
        false => format!("{name}{suffix}{{{}}} {value}\n", labels.join(",")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_add_up_and_labels_escape() {
        let distribution = Distribution { bounds: vec![0.0001, 1.0], counts: vec![2, 0, 1], sum: 9.5 };
        let values = Values::Histogram(vec![(vec![("file", "a\"\\\n".into())], distribution)]);
        let expected = r#"# HELP t Help.
# TYPE t histogram
t_bucket{file="a\"\\\n",le="0.0001"} 2
t_bucket{file="a\"\\\n",le="1"} 2
t_bucket{file="a\"\\\n",le="+Inf"} 3
t_sum{file="a\"\\\n"} 9.5
t_count{file="a\"\\\n"} 3
"#;
        assert_eq!(encode(&[Family { name: "t", help: "Help.", values }]), expected);
    }
}
