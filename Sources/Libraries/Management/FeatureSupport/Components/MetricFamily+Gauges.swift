import Telemetry

extension MetricFamily {
  package static func gauge(_ name: String, _ help: String, _ labels: [String], _ values: [([String], Double)]) -> MetricFamily
  {
    MetricFamily(
      name: name, help: help, kind: .gauge, labelNames: labels,
      series: values.map { MetricSeries(labelValues: $0.0, value: .number($0.1)) })
  }
}
