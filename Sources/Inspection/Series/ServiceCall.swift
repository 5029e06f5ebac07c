import Primitives
import Telemetry

/// Who calls, or is called: a box on the map of the mesh. Parties are told apart by namespace and name, as people do.
public struct CallParty: Hashable, Sendable, Codable, Comparable {
  public enum Kind: UInt8, Sendable, Codable {
    case service, gateway
    /// Not in the mesh.
    case outside
    /// Requests that no route leads anywhere.
    case nowhere
  }

  public var kind: Kind
  public var namespace: String
  public var name: String

  public init(_ kind: Kind, namespace: String, name: String) {
    self.kind = kind
    self.namespace = namespace
    self.name = name
  }

  public static let nowhere = CallParty(.nowhere, namespace: "", name: "")

  /// `default/reviews`
  public var id: String { "\(namespace)/\(name)" }

  public static func == (a: CallParty, b: CallParty) -> Bool { a.name == b.name && a.namespace == b.namespace }

  public func hash(into hasher: inout Hasher) {
    hasher.combine(namespace)
    hasher.combine(name)
  }

  public static func < (a: CallParty, b: CallParty) -> Bool {
    (a.namespace, a.name) < (b.namespace, b.name)
  }
}

/// Who calls which version of what, as the caller's node saw it.
public struct ServiceCall: Hashable, Sendable, Codable {
  public enum Protection: UInt8, Sendable, Codable {
    case none, mutualTLS
    /// Nobody was reached.
    case unknown
  }

  public var caller: CallParty
  public var called: CallParty
  /// Of the workload that answered; empty where none did, or it has none.
  public var version: String
  public var protection: Protection

  public init(_ caller: CallParty, to called: CallParty, version: String = "", protection: Protection = .mutualTLS) {
    self.caller = caller
    self.called = called
    self.version = version
    self.protection = protection
  }
}

extension RequestOutcome {
  /// Whether the caller was let down: by an answer of 5xx, or a status of gRPC that says the same. What the caller did wrong itself
  /// (4xx, gRPC's NOT_FOUND) is no failure, nor that it left.
  public var isFailure: Bool {
    switch requestProtocol {
    case .tcp: !flags.isDisjoint(with: Self.failedConnections)
    case .grpc where responseCode < 500: grpcStatus.map { Self.serversFaults.contains($0) } ?? false
    case .http, .grpc: responseCode >= 500
    }
  }

  /// UNKNOWN, DEADLINE_EXCEEDED, INTERNAL, UNAVAILABLE and DATA_LOSS.
  private static let serversFaults: Set<UInt8> = [2, 4, 13, 14, 15]
  private static let failedConnections: ResponseFlags = [
    .noHealthyUpstream, .upstreamConnectionFailure, .upstreamOverflow, .noRouteFound, .noClusterFound,
    .upstreamRetryLimitExceeded, .dnsResolutionFailed,
  ]
}
