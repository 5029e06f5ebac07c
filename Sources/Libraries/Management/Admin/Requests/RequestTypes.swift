import Inspection

/// A node whose answer is missing, and why.
public struct MissingNode: Codable, Sendable, Hashable {
  public var name: String
  public var problem: String
}

/// One request, or opaque connection, of `tap` and of `explain --latest`.
public struct RequestLine: Codable, Sendable, Hashable {
  public var node: String
  /// UTC, of its beginning.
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
  /// 0: no answer.
  public var status: UInt16
  public var grpcStatus: UInt8?
  public var flags: String
  public var detail: String
  public var milliseconds: Double
  public var requestBytes: UInt64
  public var responseBytes: UInt64
}

/// One line of `tap`'s stream: a request, or what is missing.
public struct TapEvent: Codable, Sendable, Hashable {
  public var request: RequestLine?
  /// Requests that there was no room for since the last line of this kind.
  public var leftOut: UInt64?
  public var missing: MissingNode?
}

/// The answer of `explain ID`: for people and for programs.
public struct PastRequestAnswer: Codable, Sendable, Hashable {
  public var id: String
  public var text: String
  /// nil where nothing went wrong.
  public var cause: RequestCause?
  public var hops: [RequestStory.Hop]
  public var missing: [MissingNode]
}

/// The answer of `explain --latest`.
public struct LatestRequestsAnswer: Codable, Sendable, Hashable {
  public var requests: [RequestLine]
  public var missing: [MissingNode]
  /// Also those without a request id: connections, and bytes that are no request. nil from nodes that do not count them.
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
