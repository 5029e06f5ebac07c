import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// The tracing settings for a local workload's inbound or outbound calls, with the data that all their spans share.
final class Tracer: Sendable {
  let policy: TracingPolicy
  let sampling: TraceSampling
  /// Without a receiver, contexts are only passed on.
  let hasReceiver: Bool
  /// `WorkloadFacts.key`
  let workload: String
  let form: SpanWriter.Form
  /// OpenTelemetry's resource attributes of the spans.
  let resource: [(name: String, value: String)]
  /// The equivalent of `resource` in Zipkin's format.
  let origin: [UInt8]
  let tags: SpanWriter.Tags
  /// Custom tags whose values come from the request.
  let filledTags: [(name: [UInt8], value: Value)]

  enum Value: Sendable {
    case header(HeaderName?, otherwise: [UInt8])
    case format(CommandFormat)
  }

  init(_ policy: TracingPolicy, of local: LocalWorkload, _ facts: WorkloadFacts, in settings: SnapshotSettings) {
    self.policy = policy
    sampling = TraceSampling(policy)
    hasReceiver = policy.receiver != nil
    workload = facts.key
    if case .zipkin = policy.receiver?.form { form = .zipkin } else { form = .otlp }
    resource = policy.receiver?.resource(over: Self.resource(of: facts)) ?? Self.resource(of: facts)
    origin = Self.endpoint(resource[0].value, IPAddress(local.address), port: local.ports.first?.port)
    var tags = [("node_id", Self.nodeID(of: local, facts)), ("component", "proxy")]
    if policy.hasIstioTags {
      tags += [
        ("istio.canonical_service", facts.canonicalService), ("istio.canonical_revision", facts.canonicalRevision),
        ("istio.mesh_id", local.identity.trustDomain), ("istio.namespace", facts.namespace),
        ("istio.cluster_id", settings.cluster),
      ]
    }
    var filled: [(name: [UInt8], value: Value)] = []
    for tag in policy.tags {
      let name = Array(tag.name.utf8)
      switch tag.source {
      case .constant(let value): tags.append((tag.name, value))
      case .header(let field, let otherwise):
        filled.append((name, .header(HeaderName(field), otherwise: Array(otherwise.utf8))))
      case .format(let text):
        guard let format = CommandFormat(text) else { continue }
        if let fixed = format.fixed {
          tags.append((tag.name, String(decoding: fixed, as: UTF8.self)))
        } else {
          filled.append((name, .format(format)))
        }
      }
    }
    self.tags = SpanWriter.Tags(tags, form)
    filledTags = filled
  }

  /// The resource attributes, with Istio's service name: `<app>.<namespace>`.
  static func resource(of facts: WorkloadFacts) -> [(name: String, value: String)] {
    [("service.name", "\(facts.app.isEmpty ? facts.name : facts.app).\(facts.namespace)")]
  }

  /// The node ID in the format of Istio's proxies.
  static func nodeID(of local: LocalWorkload, _ facts: WorkloadFacts) -> String {
    "\(local.isGateway ? "router" : "sidecar")~\(local.address)~\(facts.name).\(facts.namespace)~\(facts.namespace).svc.cluster.local"
  }

  private static func endpoint(_ service: String, _ address: IPAddress?, port: UInt16?) -> [UInt8] {
    var text = Array("{\"serviceName\":".utf8)
    JSONText.append(service, to: &text)
    if let address { text += ",\"\(address.isV6 ? "ipv6" : "ipv4")\":\"\(address)\"".utf8 }
    if let port { text += ",\"port\":\(port)".utf8 }
    return text + "}".utf8
  }
}

/// The tracers of a local workload.
struct LocalTracers: Sendable {
  /// Traces the calls that the workload makes, or that pass it as a gateway.
  let client: Tracer?
  /// Traces the calls that the workload receives.
  let server: Tracer?

  /// Parallel to the snapshot's local workloads; empty where none is traced.
  static func of(_ snapshot: MeshSnapshot) -> [LocalTracers?] {
    guard snapshot.localWorkloads.contains(where: { $0.telemetry?.isTraced ?? false }) else { return [] }
    return snapshot.localWorkloads.map { local in
      guard let telemetry = local.telemetry, snapshot.workloads.indices.contains(local.workload) else { return nil }
      let facts = snapshot.workloads[local.workload]
      func tracer(_ policy: TracingPolicy?) -> Tracer? {
        policy.map { Tracer($0, of: local, facts, in: snapshot.settings) }
      }
      return LocalTracers(client: tracer(telemetry.client.tracing), server: tracer(telemetry.server.tracing))
    }
  }
}

extension WorkloadTelemetry {
  fileprivate var isTraced: Bool { client.tracing != nil || server.tracing != nil }
}
