import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Networking

/// Rotates the gossip encryption keys.
struct GossipKeys {
  let cluster: ClusterRuntime

  private var log: ControlLog { ControlLog(cluster: cluster) }

  @discardableResult
  func rotate() async throws -> [String: String] {
    // If another node adds a key concurrently, that key becomes the new one.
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

  /// Replaces all accepted keys: a forgotten node knows the current key, which is still accepted after one rotation.
  func rotateAll() async throws {
    for _ in 0..<ControlLimits.gossipKeysMax { try await rotate() }
  }
}
