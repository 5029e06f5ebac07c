import Primitives
import SnapshotModel

/// The peer of a connection, as its certificate proves, in the forms that policies match.
public final class PeerIdentity: Sendable {
  /// `trust.domain/ns/namespace/sa/account`: the SPIFFE id without its scheme.
  public let principal: [UInt8]
  public let trustDomain: [UInt8]
  /// Empty for an identity that is no workload's.
  public let namespace: [UInt8]
  /// `namespace/account`
  public let serviceAccount: [UInt8]

  /// Whether the peer is from a guest site, which only a rule that names its trust domain can admit.
  public let isGuest: Bool

  /// - Parameter isForeign: whether the identity's trust domain is not the cluster's own.
  public init(_ id: SPIFFEID, isForeign: Bool = false) {
    isGuest = isForeign && RemoteSite.isGuest(domain: id.trustDomain)
    principal = Array("\(id.trustDomain)/\(id.path.joined(separator: "/"))".utf8)
    trustDomain = Array(id.trustDomain.utf8)
    let workload = id.workload
    namespace = Array((workload?.namespace ?? "").utf8)
    serviceAccount = workload.map { Array("\($0.namespace)/\($0.serviceAccount)".utf8) } ?? []
  }
}

/// The claims of a verified token.
public final class VerifiedClaims: Sendable {
  let claims: JSONValue
  public var issuer: String { claims["iss"]?.string ?? "" }
  /// Issuer and subject.
  public let principal: [UInt8]
  /// Names of claims that are lists written with spaces between the items.
  let spaceDelimited: [String]

  public init(_ claims: JSONValue, spaceDelimited: [String] = []) {
    self.claims = claims
    principal = Array("\(claims["iss"]?.string ?? "")/\(claims["sub"]?.string ?? "")".utf8)
    self.spaceDelimited = spaceDelimited + Self.alwaysSpaceDelimited
  }

  /// The payload as Istio exposes it in Envoy's filter metadata, with space-delimited claims split into lists.
  public var metadata: JSONValue {
    guard case .object(var members) = claims else { return claims }
    for name in spaceDelimited {
      if let text = members[name]?.string { members[name] = .array(text.split(separator: " ").map { .string(String($0)) }) }
    }
    return .object(members)
  }

  /// Whether the claims were parsed with this list of space-delimited claim names.
  func isRead(withSpacesIn names: [String]) -> Bool {
    names.count + Self.alwaysSpaceDelimited.count == spaceDelimited.count && spaceDelimited.starts(with: names)
  }
  /// `scope` is space-delimited by RFC 8693 4.2, and Istio treats `permission` likewise.
  private static let alwaysSpaceDelimited = ["scope", "permission"]
}

/// The connection attributes and JWT claims that policies match. Calls with equal attributes share one instance.
public final class PolicyAttributes: Sendable {
  /// nil: the peer has shown no identity.
  public let peer: PeerIdentity?
  /// 4 or 16 bytes; empty when not known.
  public let sourceAddress: [UInt8]
  public let remoteAddress: [UInt8]
  public let destinationAddress: [UInt8]
  public let destinationPort: UInt16
  /// The server name of the TLS handshake; nil without one.
  public let serverName: [UInt8]?
  public let claims: VerifiedClaims?

  public init(
    peer: PeerIdentity?, sourceAddress: [UInt8], remoteAddress: [UInt8], destinationAddress: [UInt8], destinationPort: UInt16,
    serverName: [UInt8]? = nil, claims: VerifiedClaims? = nil
  ) {
    self.peer = peer
    self.sourceAddress = sourceAddress
    self.remoteAddress = remoteAddress
    self.destinationAddress = destinationAddress
    self.destinationPort = destinationPort
    self.serverName = serverName
    self.claims = claims
  }

  /// A copy of these attributes with a request's verified claims.
  func with(_ claims: VerifiedClaims?) -> PolicyAttributes {
    PolicyAttributes(
      peer: peer, sourceAddress: sourceAddress, remoteAddress: remoteAddress, destinationAddress: destinationAddress,
      destinationPort: destinationPort, serverName: serverName, claims: claims)
  }
}
