import Consensus
import Primitives
import Synchronization

/// The join secret and the key of the Secrets as they are in force on this node. Any thread may ask.
public final class ClusterSecrets: Sendable {
  private struct State {
    /// Nil on a node that joined with a token, until a member has given it.
    var joinSecret: JoinSecret?
    /// What opens the Secrets on such a node while no member gives it the secret.
    var key: [UInt8]?
    /// Secrets that may come into force.
    var prepared: [JoinSecret] = []
    var mark: SecretMark?
    var seal: SecretSeal
  }

  public let cluster: DNSLabel
  private let state: Mutex<State>

  public init(cluster: DNSLabel, joinSecret: JoinSecret?, key: [UInt8]?, prepared: JoinSecret? = nil, mark: SecretMark? = nil) {
    self.cluster = cluster
    state = Mutex(
      State(
        joinSecret: joinSecret, key: key, prepared: [prepared].compactMap(\.self),
        seal: Self.seal(joinSecret, key, nil, cluster)))
    _ = follow(mark)
  }

  private static func seal(_ secret: JoinSecret?, _ key: [UInt8]?, _ mark: SecretMark?, _ cluster: DNSLabel) -> SecretSeal {
    secret.map { SecretSeal(joinSecret: $0.bytes, cluster: cluster, mark: mark) }
      ?? SecretSeal(key: key, cluster: cluster, mark: mark)
  }

  public var joinSecret: JoinSecret? { state.withLock { $0.joinSecret } }
  public var seal: SecretSeal { state.withLock { $0.seal } }

  /// Tells which secret this node has; empty while it has none.
  var check: [UInt8] { state.withLock { $0.joinSecret == nil && $0.key == nil ? [] : $0.seal.check } }

  /// Takes what the log says of the present join secret. Whether that is news.
  func follow(_ mark: SecretMark?) -> Bool {
    state.withLock { state in
      guard let mark, mark != state.mark else { return false }
      state.mark = mark
      refresh(&state)
      return true
    }
  }

  /// Takes the key of the Secrets that a member gave. Whether it is the present one.
  public func take(key: [UInt8]) -> Bool {
    state.withLock { state in
      state.key = key
      refresh(&state)
      return state.seal.isShared
    }
  }

  /// Takes all Secrets that control nodes have opened for this worker node.
  public func take(borrowed: [RecordKey: BorrowedSecret]) { state.withLock { $0.seal.borrowed = borrowed } }

  /// Takes a join secret that may come into force, and uses it once it has. Whether it is in force.
  public func take(_ secret: JoinSecret) -> Bool {
    state.withLock { state in
      // Two operators may change it at the same time; the log says whose counts.
      state.prepared = (state.prepared + [secret]).suffix(ClusterLimits.preparedSecretsMax)
      refresh(&state)
      return state.seal.isShared && state.joinSecret?.isSame(as: secret) == true
    }
  }

  /// Of all that this node knows, the log says which it is.
  private func refresh(_ state: inout State) {
    if let mark = state.mark {
      let candidates = (state.joinSecret?.readings ?? []) + state.prepared
      if let secret = candidates.first(where: { SecretSeal(joinSecret: $0.bytes, cluster: cluster).check == mark.check }) {
        if state.joinSecret?.isSame(as: secret) != true { state.prepared = [] }
        state.joinSecret = secret
      }
    }
    let borrowed = state.seal.borrowed
    state.seal = Self.seal(state.joinSecret, state.key, state.mark, cluster)
    state.seal.borrowed = borrowed
  }
}
