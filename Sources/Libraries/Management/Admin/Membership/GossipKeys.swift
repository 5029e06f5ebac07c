import Cluster
import Consensus
import Networking

/// Replaces the keys that seal gossip.
struct GossipKeys {
  let node: NodeServices

  private var cluster: ClusterRuntime { node.cluster }
  private var log: ControlLog { ControlLog(node: node) }

  @discardableResult
  func rotate() async throws -> [String: String] {
    // Another node may add one at the same time: then that one is the new key.
    for _ in 0..<3 {
      let key = GossipKey(id: cluster.view.control.nextGossipKeyID, bytes: secureRandom(count: GossipKey.byteCount))
      switch try await log.propose(.addGossipKey(key)) {
      case .applied: return ["message": "gossip is sealed with key \(key.id) from now on; the one before it is still accepted"]
      case .conflict: continue
      case let outcome: throw AdminFailure.invalid("the key was refused: \(outcome.words)")
      }
    }
    throw AdminFailure(code: .conflict, message: "other nodes change the key at the same time; try again")
  }

  /// A forgotten node knows the present key, and the one before the newest is still accepted.
  func rotateAll() async throws {
    for _ in 0..<ControlLimits.gossipKeysMax { try await rotate() }
  }
}
