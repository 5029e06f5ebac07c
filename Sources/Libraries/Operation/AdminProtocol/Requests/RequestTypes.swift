import Inspection

/// A node whose answer is missing, and why.
public struct MissingNode: Codable, Sendable, Hashable {
  public var name: String
  public var problem: String

  public init(name: String, problem: String) {
    self.name = name
    self.problem = problem
  }
}

/// One request, or opaque connection, of `tap` and of `explain --latest`.
public struct RequestLine: Codable, Sendable, Hashable {
  public var node: String
  /// The start time, in UTC.
  public var time: String
  /// `x-request-id`; empty of an opaque connection.
  public var id: String
  /// http, grpc or tcp.
  public var `protocol`: String
  /// `namespace/name` of the calling workload; empty: unknown.
  public var caller: String
  /// `namespace/name`; empty where the mesh knows none.
  public var service: String
  public var workload: String
  public var host: String
  public var method: String
  /// Without the query.
  public var path: String
  /// The response status; 0 if there was no response.
  public var status: UInt16
  public var grpcStatus: UInt8?
  public var flags: String
  public var detail: String
  public var milliseconds: Double
  public var requestBytes: UInt64
  public var responseBytes: UInt64

  public init(
    node: String, time: String, id: String, protocol: String, caller: String, service: String, workload: String, host: String,
    method: String, path: String, status: UInt16, grpcStatus: UInt8? = nil, flags: String, detail: String, milliseconds: Double,
    requestBytes: UInt64, responseBytes: UInt64
  ) {
    self.node = node
    self.time = time
    self.id = id
    self.protocol = `protocol`
    self.caller = caller
    self.service = service
    self.workload = workload
    self.host = host
    self.method = method
    self.path = path
    self.status = status
    self.grpcStatus = grpcStatus
    self.flags = flags
    self.detail = detail
    self.milliseconds = milliseconds
    self.requestBytes = requestBytes
    self.responseBytes = responseBytes
  }
}

/// One line of the `tap` stream: a request, or a notice of missing data.
public struct TapEvent: Codable, Sendable, Hashable {
  public var request: RequestLine?
  /// The number of requests dropped for lack of space since the last such event.
  public var leftOut: UInt64?
  public var missing: MissingNode?

  public init(request: RequestLine? = nil, leftOut: UInt64? = nil, missing: MissingNode? = nil) {
    self.request = request
    self.leftOut = leftOut
    self.missing = missing
  }
}

/// The response of `explain ID`, in both human-readable and structured form.
public struct PastRequestAnswer: Codable, Sendable, Hashable {
  public var id: String
  public var text: String
  /// nil where nothing went wrong.
  public var cause: RequestCause?
  public var hops: [RequestTree.Hop]
  public var missing: [MissingNode]

  public init(id: String, text: String, cause: RequestCause? = nil, hops: [RequestTree.Hop], missing: [MissingNode]) {
    self.id = id
    self.text = text
    self.cause = cause
    self.hops = hops
    self.missing = missing
  }
}

/// The answer of `explain --latest`.
public struct LatestRequestsAnswer: Codable, Sendable, Hashable {
  public var requests: [RequestLine]
  public var missing: [MissingNode]
  /// Includes refusals without a request id: connections and unparsable input.
  public var refusals: [RefusalInfo]

  public init(requests: [RequestLine], missing: [MissingNode], refusals: [RefusalInfo]) {
    self.requests = requests
    self.missing = missing
    self.refusals = refusals
  }
}

/// Files of a report about one node (`diagnose`).
public struct DiagnosisAnswer: Codable, Sendable, Hashable {
  public var files: [File]

  public init(files: [File]) {
    self.files = files
  }

  public struct File: Codable, Sendable, Hashable {
    public var name: String
    public var text: String

    public init(name: String, text: String) {
      self.name = name
      self.text = text
    }
  }
}
