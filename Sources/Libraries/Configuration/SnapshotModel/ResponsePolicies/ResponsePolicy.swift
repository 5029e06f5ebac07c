import Telemetry

/// What one BackendTrafficPolicy does to the responses of a gateway.
public struct ResponsePolicy: Sendable, Hashable {
  /// `namespace/name`
  public var name: String
  /// Nil if the policy does not configure compression.
  public var compressors: [Compressor]?
  public var overrides: [ResponseOverride]?
  /// Whether unset fields are inherited from the Gateway's policy (`mergeType`).
  public var inherits: Bool

  public init(name: String, compressors: [Compressor]?, overrides: [ResponseOverride]?, inherits: Bool) {
    self.name = name
    self.compressors = compressors
    self.overrides = overrides
    self.inherits = inherits
  }
}

/// Replaces the responses that it matches.
public struct ResponseOverride: Sendable, Hashable {
  public enum Source: String, Sendable, CaseIterable {
    case all = "All"
    case local = "Local"
    case backend = "Backend"
  }

  public enum Action: Sendable, Hashable {
    case page(ErrorPage)
    /// An internal redirect: the gateway routes a GET to this location and returns its response to the client.
    case redirect(host: String?, port: UInt16?, path: String?, status: UInt16)
  }

  /// The policy that it is written in, `namespace/name`.
  public var policy = ""
  public var source: Source
  /// The status must be in one of these ranges; empty matches any status.
  public var statuses: [ClosedRange<Int>]
  /// All of them have to match.
  public var headers: [FieldMatch]
  public var action: Action

  public init(source: Source, statuses: [ClosedRange<Int>], headers: [FieldMatch], action: Action) {
    self.source = source
    self.statuses = statuses
    self.headers = headers
    self.action = action
  }
}

/// The owner of the access control that rejected a request at a gateway.
public enum Refuser: Sendable, Hashable {
  /// A policy, limit, authorizer or filter of the gateway.
  case gateway
  case login(namespace: String)
}

public struct ErrorPage: Sendable, Hashable {
  /// The maximum size of a page, before and after substitution. It is queued whole for each client, like a `directResponse` body.
  public static let bytesMax: Int = 1 << 20

  /// Nil keeps the original response's status.
  public var status: UInt16?
  public var contentType: String?
  public var body: [CommandFormat.Part] = []
  public var headers = HeaderOperations.none

  public init(status: UInt16?, contentType: String?) {
    self.status = status
    self.contentType = contentType
  }
}
