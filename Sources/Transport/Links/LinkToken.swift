import Networking
import Primitives

/// A join token in the form used by the link handshake.
package struct LinkToken: Sendable {
  package let id: UInt64
  let keys: TokenKeys

  /// - Parameter key: 32 bytes derived from the token's secret. The cluster has the same key.
  package init(id: UInt64, key: [UInt8]) {
    self.id = id
    keys = .shared(key)
  }

  /// - Parameter cluster: the key that verifies a control node's answer to the token.
  package init(id: UInt64, own: PrivateKey, cluster: PublicKey) {
    self.id = id
    keys = .pair(own: own, peer: cluster)
  }
}

/// The keys with which one side proves a token and checks the other's proof.
enum TokenKeys: Sendable {
  case shared([UInt8])
  case pair(own: PrivateKey, peer: PublicKey)

  private static let label = Array("mesh-node token 1".utf8)

  var isSigned: Bool { if case .pair = self { true } else { false } }

  /// Returns this side's proof of the token.
  ///
  /// - Parameter prove: takes a key and returns its `JoinProof`, a MAC that is valid only for this connection and this sender.
  func proof(_ prove: ([UInt8]) -> [UInt8]) -> [UInt8] {
    switch self {
    case .shared(let key): prove(key)
    case .pair(let own, _): own.sign(Self.label + prove(Self.label))
    }
  }

  func accepts(_ proof: [UInt8], _ prove: ([UInt8]) -> [UInt8]) -> Bool {
    switch self {
    case .shared(let key): constantTimeEqual(prove(key), proof)
    case .pair(_, let peer): peer.isValid(proof, for: Self.label + prove(Self.label))
    }
  }
}

/// The result of validating an unknown peer's join token.
package enum LinkTokenAnswer: Sendable {
  /// The key that verifies the peer's proof of the token.
  case key([UInt8])
  /// The keys of a token that is proved by signatures.
  case signed(newcomer: PublicKey, answer: PrivateKey)
  /// Why the token is rejected, in a message for the peer.
  case refused(String)
  /// Why this node cannot validate the token. The peer may be a member by its next attempt.
  case undecided(String)
}

/// Validates a token by its id, for a node that offers these CAs.
package typealias LinkTokenJudge = @Sendable (_ token: UInt64, _ node: NodeName, _ authorities: [[UInt8]]) -> LinkTokenAnswer
