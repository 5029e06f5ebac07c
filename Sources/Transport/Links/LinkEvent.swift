import Glibc
import Networking
import Primitives

/// This node as its links present it.
package struct LocalNode: Hashable, Sendable {
  package var name: NodeName
  /// The cluster's name; a link to a node of another cluster is refused.
  package var cluster: DNSLabel
  /// Changes with every start of the process.
  package var incarnation: UInt64
  package var trustDomain: String
  /// Where links are accepted, and the address links are dialled from.
  package var address: SocketAddress
  /// The link address in the other address family, on a dual-stack host.
  package var secondAddress: SocketAddress?

  package init(name: NodeName, cluster: DNSLabel, incarnation: UInt64, trustDomain: String, address: SocketAddress) {
    self.name = name
    self.cluster = cluster
    self.incarnation = incarnation
    self.trustDomain = trustDomain
    self.address = address
  }
}

/// Why a peer was accepted.
package enum LinkTrust: Hashable, Sendable {
  /// The peer's certificate chains to the trust bundle, or it proved that it holds the key of a CA in the bundle.
  case bundle
  /// The peer proved that it knows the join secret, and its certificate chains to the CA that it offered.
  case joinSecret
  /// The peer proved that it holds the join token with this id, and its certificate chains to the CA that it offered.
  case token(UInt64)
  /// The peer proved that it knows this node's own join token.
  case ownToken
  /// The peer proved a key that members share, and has a later trust bundle than this node: it may have joined while this node
  /// was away.
  case laterMember(trustVersion: UInt64)
}

/// Why a handshake was refused. The numbers are the wire's.
package enum LinkRejection: UInt8, CaseIterable, Sendable, Error {
  case malformedHello = 1
  case versionMismatch = 2
  case wrongCluster = 3
  /// The certificate chains neither to the trust bundle nor to what the peer offered, or is not a node's.
  case untrustedCertificate = 4
  case identityMismatch = 5
  case joinSecretMismatch = 6
  case joinSecretMissing = 7
  case selfConnection = 8
  case nameInUse = 9
  /// The cluster declined the node: it was removed, or its name is registered with another CA.
  case declined = 11
  case overloaded = 12
  /// The join token is unknown, expired, used up, or was not proved.
  case tokenRefused = 13
  /// The node was a voter before the cluster was recovered without it.
  case formerVoter = 14
  /// The refusing node has detected that it is a clone of a member, and accepts no links.
  case copy = 15

  /// Whether the rejection means that the refused node is not a cluster member.
  package var deniesMembership: Bool {
    [.joinSecretMismatch, .joinSecretMissing, .nameInUse, .declined, .tokenRefused, .formerVoter].contains(self)
  }
}

/// The refusal of a peer that has proved who it is. Both sides read the text.
package struct LinkDenial: Hashable, Sendable {
  package let code: LinkRejection
  package let text: String

  package init(_ code: LinkRejection, _ text: String) {
    self.code = code
    self.text = text
  }
}

/// How a link ended, as a hint about the peer's state.
package enum LinkDownCause: Hashable, Sendable {
  /// Either side closed the link cleanly, or abandoned it although the peer may still be alive.
  case closed
  /// Reset by the peer or its host: the process is likely gone.
  case reset
  /// Nothing was heard in time.
  case timedOut

  /// - Parameter code: the `errno` with which the connection broke.
  init(errorNumber code: Int32) {
    switch code {
    case ECONNRESET: self = .reset
    case ETIMEDOUT: self = .timedOut
    default: self = .closed
    }
  }
}

/// The events of links, in their order, on the control loop's thread.
package enum LinkEvent: Hashable, Sendable {
  /// A peer proved the join secret, so its CA may enter the trust bundle. Always precedes the link's `up` event.
  case introduced(NodeName, incarnation: UInt64, authority: [UInt8])
  /// A peer proved a join token: it may be admitted. Always before the `up` of its link.
  case joining(NodeName, token: UInt64, authority: [UInt8], address: SocketAddress)
  /// The peer's wall clock is that many seconds ahead of this node's, or behind when negative; 0 when it no longer differs.
  case clockDiffers(NodeName, seconds: Int64)
  /// The first link to a node is up.
  case up(NodeName, incarnation: UInt64, trust: LinkTrust, address: SocketAddress)
  /// No link to the node is left.
  case down(NodeName, LinkDownCause, text: String)
  /// The node announced that it leaves. Its `down` follows.
  case leaving(NodeName, reason: String)
  /// This node refused a peer, or was refused by one; the text names both and what to do.
  case refused(LinkRejection, byPeer: Bool, node: NodeName?, address: SocketAddress, text: String)
  /// A connection failed before a handshake, or broke the rules of frames.
  case failed(node: NodeName?, address: SocketAddress, text: String)
}

/// One established link, for `status`.
package struct LinkStatistics: Hashable, Sendable, Codable {
  package var node: NodeName
  package var address: String
  /// True when this node dialled.
  package var outbound: Bool
  package var upSeconds: Double
  /// The smoothed round trip of pings, or nil before the first.
  package var roundTripMilliseconds: Double?
  package var bytesSent: UInt64
  package var bytesReceived: UInt64
  package var framesReceived: UInt64
  package var queuedBytes: Int
  package var callsInFlight: Int
}
