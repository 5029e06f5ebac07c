import MeshObjects
import Telemetry

/// The certificates that the cluster orders by ACME; absent without any. Every node has the same numbers.
enum OrderMetrics {
  static func families(of reports: [CertificateReport]) -> [MetricFamily] {
    guard !reports.isEmpty else { return [] }
    func gauge(_ metric: Metric.Key, _ value: (CertificateReport) -> Int64?) -> MetricFamily {
      let values = reports.compactMap { report in value(report).map { ([report.namespace, report.name], Double($0)) } }
      return MetricFamily(metric, values)
    }
    return [
      gauge(\.meshACMECertificateReady) { $0.ready ? 1 : 0 },
      gauge(\.meshACMECertificateExpiryTimestampSeconds, \.notAfter),
      gauge(\.meshACMECertificateRenewalTimestampSeconds, \.renewalTime),
      gauge(\.meshACMECertificateFailedOrders) { Int64($0.failures) },
    ]
  }
}
