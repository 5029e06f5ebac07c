import Inspection

/// A node whose answer is missing, and why.
public struct MissingNode: Codable, Sendable, Hashable {
  public var name: String
  public var problem: String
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
}

/// One line of the `tap` stream: a request, or a notice of missing data.
public struct TapEvent: Codable, Sendable, Hashable {
  public var request: RequestLine?
  /// The number of requests dropped for lack of space since the last such event.
  public var leftOut: UInt64?
  public var missing: MissingNode?
}

/// The response of `explain ID`, in both human-readable and structured form.
public struct PastRequestAnswer: Codable, Sendable, Hashable {
  public var id: String
  public var text: String
  /// nil where nothing went wrong.
  public var cause: RequestCause?
  public var hops: [RequestTree.Hop]
  public var missing: [MissingNode]
}

/// The answer of `explain --latest`.
public struct LatestRequestsAnswer: Codable, Sendable, Hashable {
  public var requests: [RequestLine]
  public var missing: [MissingNode]
  /// Includes refusals without a request id: connections and unparsable input. Nil from nodes that do not count them.
  public var refusals: [RefusalInfo]?
}

/// Files of a report about one node (`diagnose`).
public struct DiagnosisAnswer: Codable, Sendable, Hashable {
  public var files: [File]

  public struct File: Codable, Sendable, Hashable {
    public var name: String
    public var text: String
  }
}
