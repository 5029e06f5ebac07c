import Telemetry

/// The audit log of a node, as far as the admin API writes to it.
public protocol AuditSink: Sendable {
  /// - Parameter fill: runs where names of users may be looked up, which can take time.
  func note(_ event: String, _ fill: @escaping @Sendable (inout AuditLine) -> Void)
}
