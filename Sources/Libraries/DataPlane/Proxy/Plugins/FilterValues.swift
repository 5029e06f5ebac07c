import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// The metadata and filter state of one workload on a request, for logs, metrics, spans and headers.
struct FilterValues {
  /// Whose filter values may be read. Two workloads on one node share an exchange, but must not see each other's values.
  enum Readers {
    case neither, client, server
    /// Access logs may read both workloads' values, since the mesh controls their formats.
    case both

    /// - Parameter workload: a `WorkloadFacts.key`.
    init(only workload: String, of exchange: Exchange) {
      self = FilterValues(exchange, isOfServer: false).workload == workload ? .client : .server
    }

    func append(_ value: FilterValue, of exchange: Exchange, to out: inout [UInt8]) {
      let ofClient = self == .client || self == .both ? FilterValues(exchange, isOfServer: false)[value] : nil
      let ofServer = self == .server || self == .both ? FilterValues(exchange, isOfServer: true)[value] : nil
      out += (ofClient ?? ofServer)?.text ?? []
    }
  }

  private let workload: String?
  private let properties: StreamProperties?
  private let claims: VerifiedClaims?

  init(_ exchange: Exchange, isOfServer: Bool) {
    let workloads = exchange.snapshot.workloads
    let index = isOfServer ? exchange.peers.destination : exchange.peers.source
    workload = index.flatMap { workloads.indices.contains($0) ? workloads[$0].key : nil }
    properties = exchange.filters?.properties ?? exchange.info.notes?.properties
    claims = isOfServer ? exchange.pipeline?.workload.claims : exchange.pipeline?.gateway.claims
  }

  private subscript(value: FilterValue) -> DynamicMetadata.Value? {
    switch value {
    case .state(let key): return workload.flatMap { properties?.state(key, of: $0) }.map { .bytes($0) }
    case .metadata(let path):
      guard path.first == FilterValue.claimsNamespace, let payload = claims?.metadata else {
        return workload.flatMap { properties?.metadata.value(at: path, of: $0) }
      }
      // Before 1.22, Istio kept the claims under the issuer.
      let isByIssuer = path.count > 1 && path[1] == payload["iss"]?.string
      return .init(.object([isByIssuer ? path[1] : "payload": payload]), at: path.dropFirst())
    }
  }

  func metadata(at path: [String]) -> [UInt8]? { self[.metadata(path)]?.text }

  func attribute(_ value: FilterValue) -> AttributeValue {
    guard let found = self[value] else { return .missing }
    let text = String(decoding: found.text, as: UTF8.self)
    guard case .json = found else { return .string(text) }
    return Bool(text).map { .bool($0) } ?? Int64(text).map { .int($0) } ?? Double(text).map { .double($0) } ?? .string(text)
  }
}
