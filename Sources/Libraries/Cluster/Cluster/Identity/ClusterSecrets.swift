import Consensus
import Primitives
import Synchronization

/// This node's current join secret and the encryption key for Secret objects. Thread-safe.
public final class ClusterSecrets: Sendable {
  private struct State {
    /// Nil on a node that joined with a token, until a member sends it the join secret.
    var joinSecret: JoinSecret?
    /// The key that decrypts Secrets on a token-joined node until it receives the join secret.
    var key: [UInt8]?
    /// Pending join secrets from rotations that have not yet taken effect.
    var prepared: [JoinSecret] = []
    var mark: SecretFingerprint?
    var seal: SecretSeal
  }

  public let cluster: DNSLabel
  private let state: Mutex<State>

  public init(
    cluster: DNSLabel, joinSecret: JoinSecret?, key: [UInt8]?, prepared: JoinSecret? = nil, mark: SecretFingerprint? = nil
  ) {
    self.cluster = cluster
    state = Mutex(
      State(
        joinSecret: joinSecret, key: key, prepared: [prepared].compactMap(\.self),
        seal: Self.seal(joinSecret, key, nil, cluster)))
    _ = follow(mark)
  }

  private static func seal(_ secret: JoinSecret?, _ key: [UInt8]?, _ mark: SecretFingerprint?, _ cluster: DNSLabel)
    -> SecretSeal
  {
    secret.map { SecretSeal(joinSecret: $0.bytes, cluster: cluster, mark: mark) }
      ?? SecretSeal(key: key, cluster: cluster, mark: mark)
  }

  public var joinSecret: JoinSecret? { state.withLock { $0.joinSecret } }
  public var seal: SecretSeal { state.withLock { $0.seal } }

  /// The fingerprint of this node's join secret, or empty while it has none.
  var check: [UInt8] { state.withLock { $0.joinSecret == nil && $0.key == nil ? [] : $0.seal.check } }

  /// Adopts the log's fingerprint of the current join secret. Returns whether it changed.
  func follow(_ mark: SecretFingerprint?) -> Bool {
    state.withLock { state in
      guard let mark, mark != state.mark else { return false }
      state.mark = mark
      refresh(&state)
      return true
    }
  }

  /// Accepts the Secrets' encryption key from a member. Returns whether it is the current key.
  public func take(key: [UInt8]) -> Bool {
    state.withLock { state in
      state.key = key
      refresh(&state)
      return state.seal.isShared
    }
  }

  /// Stores all Secrets that control nodes have decrypted for this worker node.
  public func take(borrowed: [RecordKey: FetchedSecret]) { state.withLock { $0.seal.borrowed = borrowed } }

  /// Stores a pending join secret for use once it takes effect. Returns whether it already has.
  public func take(_ secret: JoinSecret) -> Bool {
    state.withLock { state in
      // Keep several, because two operators may rotate the secret concurrently. The Raft log decides which one wins.
      state.prepared = (state.prepared + [secret]).suffix(ClusterLimits.preparedSecretsMax)
      refresh(&state)
      return state.seal.isShared && state.joinSecret?.isSame(as: secret) == true
    }
  }

  /// Selects the current secret from those this node knows, by the fingerprint in the log.
  private func refresh(_ state: inout State) {
    if let mark = state.mark {
      let candidates = (state.joinSecret?.readings ?? []) + state.prepared
      if let secret = candidates.first(where: { SecretSeal(joinSecret: $0.bytes, cluster: cluster).check == mark.check }) {
        let hasRotated: Bool = state.joinSecret?.isSame(as: secret) != true
        if hasRotated { state.prepared = [] }
        state.joinSecret = secret
      }
    }
    let borrowed = state.seal.borrowed
    state.seal = Self.seal(state.joinSecret, state.key, state.mark, cluster)
    state.seal.borrowed = borrowed
  }
}
