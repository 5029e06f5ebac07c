import Primitives
import Telemetry

/// One request as one node saw it, or one opaque connection.
///
/// Nodes tell them each other: whatever is added later is optional.
public struct PastRequest: Hashable, Sendable, Codable {
  public enum Side: String, Hashable, Sendable, Codable {
    /// The workload that called is one of the node.
    case caller
    /// A client outside the mesh called the node's gateway.
    case gateway
    /// The workload that was called is one of the node, and the call came from elsewhere.
    case workload
  }

  /// Why a node has kept it.
  public enum Interest: String, Hashable, Sendable, Codable { case failed, slow, sampled }

  /// `x-request-id`; empty of an opaque connection, and where the mesh gives none.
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
  /// Set where the proxy knows more than the flags say.
  public var cause: CallCause?
  public var tlsFault: TLSFault?
  /// The latest attempt that failed had lost the whole connection to its endpoint's node.
  public var isNodeLost: Bool?
  /// Of the client's stream, or else of the latest attempt that failed.
  public var interruption: Interruption?
  /// The request asked for another protocol, and the server's HTTP/2 has no way to do so.
  public var lacksExtendedConnect: Bool?
  public var requestBytes: UInt64 = 0
  public var responseBytes: UInt64 = 0
  /// Of the configuration by which it went.
  public var revision: UInt64
  /// nil on the workload's side.
  public var routing: Routing?
  public var tries: [Try] = []
  /// Where the application is called, on the workload's side.
  public var application: String?
  /// What the policies of the workload, or of the gateway, say.
  public var access: Explanation.Access?

  /// How the caller's side has chosen the way.
  public struct Routing: Hashable, Sendable, Codable {
    /// nil: no virtual host claims its host.
    public var virtualHost: String?
    public var rules: [Explanation.Rule] = []
    /// Further rules, before or behind those.
    public var rulesNotShown: Int = 0
    public var cluster: String = ""
    public var destinationRule: String?
    /// Milliseconds that the answer may take.
    public var timeout: UInt64?
    /// `address:port`; nil: none was chosen.
    public var endpoint: String?
    /// The node of the endpoint.
    public var node: String?
    /// The endpoint's site, where that is another one.
    public var site: String?
    /// Why that one.
    public var choice: String = ""
    /// What is wrong with endpoints, one by one.
    public var obstacles: [String] = []
  }

  /// A try that came to nothing before the last one.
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
  /// When it ended, as `began`.
  public var ended: UInt64 { began &+ duration }

  /// Earlier versions tell the cause by the other fields.
  public var result: CallResult {
    let ofTLS = tlsFault?.cause ?? (transportFailure.hasPrefix("TLS_error:") ? .otherTLS : nil)
    let told = has("UF") ? ofTLS : has("UC", "UR") && isNodeLost == true ? .nodeLost : nil
    return CallResult(
      `protocol` == "tcp" ? .connectionEnded : .request, status: status, grpcStatus: grpcStatus,
      flags: ResponseFlags(shortNames: flags), cause: cause ?? told)
  }

  /// Calls that have not succeeded, and those that were answered with the caller's own error.
  public var hasFailed: Bool {
    let result = result
    return result.answer == .failure || result.answer == .rejection
  }

  /// One of these response flags stands for how it ended.
  public func has(_ wanted: String...) -> Bool { flags.split(separator: ",").contains { wanted.contains(String($0)) } }

  /// The application behind the proxy has answered.
  public var isAnsweredBehind: Bool { details == "via_upstream" }

  /// Bytes of memory that it takes, about.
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
