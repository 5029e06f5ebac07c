import Primitives

/// The Service annotation that queues new requests while the Service has no endpoints.
package enum EndpointWait {
  private static let annotation: String = "mesh-node.io/wait-for-endpoint"
  /// The maximum wait. It exceeds clients' own timeouts, and the time that systemd gives a service to restart.
  private static let limit: Duration = .seconds(300)

  package static func time(in meta: ObjectMeta) -> Duration? {
    meta.annotations[annotation].flatMap(DurationForm.parse).flatMap { $0 > .zero && $0 <= limit ? $0 : nil }
  }

  static func check(_ kind: ObjectKind, _ meta: ObjectMeta, into report: inout Report) {
    guard let text = meta.annotations[annotation] else { return }
    let path = FieldPath.root.field("metadata") / "annotations" / annotation
    if kind != .service {
      report.errorUnlessStored(path, "it has no effect on a \(kind.documentKind)", hint: "put it on the Service")
    } else if time(in: meta) == nil, DurationForm.parse(text) != .zero {
      report.errorUnlessStored(path, "'\(text.prefix(40))' is no time of at most 5m", hint: "write it like 30s")
    }
  }
}
