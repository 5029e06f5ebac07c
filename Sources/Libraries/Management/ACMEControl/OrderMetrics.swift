import FeatureSupport
import MeshObjects
import Telemetry

/// The certificates that the cluster orders by ACME; absent without any. Every node has the same numbers.
enum OrderMetrics {
  static func families(of reports: [CertificateReport]) -> [MetricFamily] {
    guard !reports.isEmpty else { return [] }
    func gauge(_ name: String, _ help: String, _ value: (CertificateReport) -> Int64?) -> MetricFamily {
      let values = reports.compactMap { report in value(report).map { ([report.namespace, report.name], Double($0)) } }
      return .gauge(name, help, ["namespace", "name"], values)
    }
    return [
      gauge("mesh_acme_certificate_ready", "1 while the Secret holds a valid certificate for the names.") { $0.ready ? 1 : 0 },
      gauge("mesh_acme_certificate_expiry_timestamp_seconds", "When the certificate ends, in Unix time.", \.notAfter),
      gauge("mesh_acme_certificate_renewal_timestamp_seconds", "When its renewal is due, in Unix time.", \.renewalTime),
      gauge("mesh_acme_certificate_failed_orders", "Orders in a row that have failed.") { Int64($0.failures) },
    ]
  }
}
