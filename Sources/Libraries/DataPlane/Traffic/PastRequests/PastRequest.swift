import Primitives
import Telemetry

/// One request as one node saw it, or one opaque connection.
///
/// Nodes of different versions exchange these records, so every new property must be optional.
public struct PastRequest: Hashable, Sendable, Codable {
  public enum Side: String, Hashable, Sendable, Codable {
    /// The calling workload runs on this node.
    case caller
    /// A client outside the mesh called the node's gateway.
    case gateway
    /// The called workload runs on this node, and the call came from elsewhere.
    case workload
  }

  /// Why the node retained this request.
  public enum Interest: String, Hashable, Sendable, Codable { case failed, slow, sampled }

  /// `x-request-id`; empty for an opaque connection, and if the mesh assigns none.
  public var id: String
  /// The trace that it belongs to, as `traceparent` has it.
  public var trace: String?
  public var side: Side
  public var interest: Interest?
  /// http, grpc or tcp.
  public var `protocol`: String
  /// Microseconds since 1970, by the clock of the node.
  public var began: UInt64
  /// Microseconds.
  public var duration: UInt64
  /// The calling workload as `namespace/name`; empty: unknown.
  public var source: String
  /// The workload that was called, the last one if there were several.
  public var workload = ""
  /// The service as `namespace/name`; empty where the mesh knows none.
  public var service = ""
  public var method = ""
  /// Without the query, which may hold secrets.
  public var path = ""
  public var host = ""
  /// 0: no answer was sent.
  public var status: UInt16 = 0
  public var grpcStatus: UInt8?
  /// Envoy's response flags, joined by commas; `-`: none.
  public var flags = "-"
  /// Envoy's response code details.
  public var details = ""
  public var transportFailure = ""
  /// The failure cause, if it is more specific than the response flags.
  public var cause: CallCause?
  public var tlsFault: TLSFault?
  /// The latest attempt that failed had lost the whole connection to its endpoint's node.
  public var isNodeLost: Bool?
  /// The interruption of the client's stream, or else of the latest failed attempt.
  public var interruption: Interruption?
  /// The request asked for an upgrade, but the HTTP/2 server does not support extended CONNECT.
  public var lacksExtendedConnect: Bool?
  public var requestBytes: UInt64 = 0
  public var responseBytes: UInt64 = 0
  /// The configuration revision with which the request was served.
  public var revision: UInt64
  /// nil on the workload's side.
  public var routing: Routing?
  public var tries: [Try] = []
  /// The application's address, in a server-side record.
  public var application: String?
  /// What the policies of the workload, or of the gateway, say.
  public var access: Explanation.Access?

  /// How the caller's proxy routed the request.
  public struct Routing: Hashable, Sendable, Codable {
    /// nil: no virtual host claims its host.
    public var virtualHost: String?
    public var rules: [Explanation.Rule] = []
    /// The number of further rules before or after those listed.
    public var rulesNotShown: Int = 0
    public var cluster: String = ""
    public var destinationRule: String?
    /// The response timeout in milliseconds.
    public var timeout: UInt64?
    /// `address:port`; nil: none was chosen.
    public var endpoint: String?
    /// The node of the endpoint.
    public var node: String?
    /// The endpoint's site, where that is another one.
    public var site: String?
    /// Why that endpoint was chosen.
    public var choice: String = ""
    /// A description of each endpoint problem.
    public var obstacles: [String] = []
  }

  /// A failed attempt before the final one.
  public struct Try: Hashable, Sendable, Codable {
    public var endpoint: String
    public var workload: String
    public var failure: String
    /// Microseconds.
    public var duration: UInt64

    public init(endpoint: String, workload: String, failure: String, duration: UInt64) {
      self.endpoint = endpoint
      self.workload = workload
      self.failure = failure
      self.duration = duration
    }
  }

  public init(id: String, side: Side, protocol: String, began: UInt64, duration: UInt64, source: String, revision: UInt64) {
    self.id = id
    self.side = side
    self.protocol = `protocol`
    self.began = began
    self.duration = duration
    self.source = source
    self.revision = revision
  }
}

extension PastRequest {
  /// When the request ended, in the same unit as `began`.
  public var ended: UInt64 { began &+ duration }

  public var result: CallResult {
    CallResult(
      `protocol` == "tcp" ? .connectionEnded : .request, status: status, grpcStatus: grpcStatus,
      flags: ResponseFlags(shortNames: flags), cause: cause)
  }

  /// Whether the call failed, including with a client error.
  public var hasFailed: Bool {
    let result = result
    return result.answer == .failure || result.answer == .rejection
  }

  /// Whether the request has any of these response flags.
  public func has(_ wanted: String...) -> Bool { flags.split(separator: ",").contains { wanted.contains(String($0)) } }

  /// Whether the response came from the upstream rather than from the proxy.
  public var isAnsweredBehind: Bool { details == "via_upstream" }

  /// The approximate memory size in bytes.
  var cost: Int {
    let texts = [id, source, workload, service, path, host, details, transportFailure, trace ?? ""]
    var sum = texts.reduce(850) { $0 + $1.utf8.count }
    for one in tries { sum += 100 + one.failure.utf8.count }
    if let routing {
      sum += 200 + routing.cluster.utf8.count + routing.obstacles.reduce(0) { $0 + 16 + $1.utf8.count }
      for rule in routing.rules { sum += 150 + rule.reasons.reduce(0) { $0 + 16 + $1.utf8.count } }
    }
    if let access { sum += 300 + access.nearest.reduce(0) { $0 + 200 + $1.sentence.utf8.count } }
    return sum
  }
}

/// A request, and the node that saw it.
public struct SeenRequest: Hashable, Sendable, Codable {
  public var node: String
  public var request: PastRequest

  public init(_ request: PastRequest, on node: String) {
    self.node = node
    self.request = request
  }
}
