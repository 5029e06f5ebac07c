import SnapshotModel
import Telemetry

/// Sends records of requests and connections to services of the mesh.
protocol ServiceLogs: AnyObject {
  /// Takes one record; its line is made by `format`. Never waits.
  ///
  /// - Parameter workload: in whose name it is sent: an index into the state's `localWorkloads`.
  func log(
    _ record: AccessLogRecord, _ texts: borrowing some AccessLogTexts, to receiver: TelemetryReceiver,
    format: AccessLogFormat, of workload: Int, in state: ServingState)
}
