//! Exports the metrics of `/metrics` at intervals, under the same names, with cumulative values.
//!
//! The collector has no login at this node. While permissions are enforced, it therefore gets no positions,
//! profit or use of limits.

use std::time::{Duration, SystemTime};

use access::Caller;
use opentelemetry::KeyValue;
use opentelemetry_proto::tonic::collector::metrics::v1::ExportMetricsServiceRequest;
use opentelemetry_proto::tonic::common::v1 as common;
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::number_data_point::Value;
use opentelemetry_proto::tonic::metrics::v1::{
    AggregationTemporality, Gauge, Histogram, HistogramDataPoint, Metric, NumberDataPoint, ResourceMetrics,
    ScopeMetrics, Sum,
};
use opentelemetry_proto::transform::common::tonic::Attributes;
use opentelemetry_sdk::Resource;

use super::collector::Collector;
use crate::metrics::{Family, Labels, Metrics, Values};

/// Sends all metrics to the collector after each `interval`. Never returns.
pub(super) fn export(metrics: &Metrics, collector: &Collector, resource: &Resource, interval: Duration) {
    let start_ns = now_ns();
    loop {
        std::thread::sleep(interval);

        let families = metrics.read(&Caller::default());
        let now_ns = now_ns();
        let metrics = families.into_iter().map(|family| metric(family, start_ns, now_ns)).collect();

        let scope = Some(common::InstrumentationScope { name: "tenure".into(), ..Default::default() });
        let scope_metrics = vec![ScopeMetrics { scope, metrics, ..Default::default() }];
        let all = ResourceMetrics { resource: Some(resource.into()), scope_metrics, ..Default::default() };
        collector.send(&ExportMetricsServiceRequest { resource_metrics: vec![all] });
    }
}

/// Converts a metric to OTLP. Its values count from `start_time_unix_nano`, and were read at
/// `time_unix_nano`.
fn metric(Family { name, help, values }: Family, start_time_unix_nano: u64, time_unix_nano: u64) -> Metric {
    let aggregation_temporality = AggregationTemporality::Cumulative.into();
    let number = |(labels, value)| NumberDataPoint {
        attributes: attributes(labels),
        start_time_unix_nano,
        time_unix_nano,
        value: Some(Value::AsDouble(value)),
        ..Default::default()
    };
    let buckets = |(labels, distribution): (_, observe::Distribution)| HistogramDataPoint {
        attributes: attributes(labels),
        start_time_unix_nano,
        time_unix_nano,
        count: distribution.counts.iter().sum(),
        sum: Some(distribution.sum),
        bucket_counts: distribution.counts,
        explicit_bounds: distribution.bounds,
        ..Default::default()
    };

    let data = match values {
        Values::Gauge(samples) => {
            Data::Gauge(Gauge { data_points: samples.into_iter().map(number).collect() })
        }
        Values::Counter(samples) => {
            let data_points = samples.into_iter().map(number).collect();
            Data::Sum(Sum { data_points, aggregation_temporality, is_monotonic: true })
        }
        Values::Histogram(samples) => Data::Histogram(Histogram {
            data_points: samples.into_iter().map(buckets).collect(),
            aggregation_temporality,
        }),
    };
    Metric { name: name.into(), description: help.into(), data: Some(data), ..Default::default() }
}

fn attributes(labels: Labels) -> Vec<common::KeyValue> {
    Attributes::from(labels.into_iter().map(|(key, value)| KeyValue::new(key, value))).0
}

fn now_ns() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_nanos() as u64)
}
