import AdminProtocol
import MeshObjects
import Primitives

extension WorkloadRequest {
  /// Rejects invalid labels, and control characters in workload fields that other nodes or the dashboard display.
  ///
  /// - Parameter isReturning: whether the workload already runs. Invalid labels are then accepted: an earlier version may have
  ///   allowed them, and a refusal would end the application.
  func checkTexts(isReturning: Bool) throws(AdminFailure) {
    let named = ["app": service, "version": version].merging(labels) { $1 }.sorted { $0.key < $1.key }
    for (key, value) in named where !isReturning {
      if let problem = NameForm.labelProblem(key: key, value: value) {
        throw AdminFailure.invalid("a label of the workload: \(problem)")
      }
    }
    let texts: [(what: String, values: [String?])] = [
      ("a label", named.flatMap { [$0.key, $0.value] }), ("the locality", [locality]),
      ("the name of a port", [portName] + (otherPorts ?? [:]).keys.sorted()),
      ("the health check", [healthPath, healthGRPC] + (serviceChecks ?? [:]).values.sorted()),
      ("the place of the metrics", [metrics]), ("the host of a forward", (forwards ?? []).map(\.host)),
    ]
    for (what, values) in texts {
      for case let text? in values where text.unicodeScalars.contains(where: \.steersTerminals) {
        throw AdminFailure.invalid("\(what) has a control character: '\(text.prefix(80))'")
      }
    }
  }
}
