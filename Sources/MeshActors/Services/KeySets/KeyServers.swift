import MeshCompiler
import Primitives
import Proxy
import SnapshotModel
import Synchronization

/// What the compiler and the `JWKSCache` tell each other: the services of the mesh that publish keys, and the fetched keys.
public final class KeyServers: SnapshotInput, SnapshotSubscriber {
  private struct State {
    var servers: [TokenRule.KeySource: [KeyServer]] = [:]
    /// Where the OpenID configurations of issuers in the mesh have their keys, if on another server.
    var locations: [TokenRule.KeySource: HTTPURL] = [:]
    var fetched: JWKSCache.Holdings = .init()
  }
  private let state = Mutex(State())
  /// Yields when `all` has changed, for one reader.
  public let changes = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  /// The key servers of the served snapshot. Sources that are not listed are outside the mesh.
  public var all: [TokenRule.KeySource: [KeyServer]] { state.withLock { $0.servers } }

  package init() {}

  /// Takes the fetched key sets. Returns false if newer ones came first.
  package func use(_ fetched: JWKSCache.Holdings) -> Bool {
    state.withLock { state in
      guard fetched.version > state.fetched.version else { return false }
      state.fetched = fetched
      return true
    }
  }

  package func prepare(_ round: inout SnapshotRound, _ compiler: inout SnapshotCompiler) {
    compiler.use(keyLocations: state.withLock { $0.locations })
  }

  package func complete(_ state: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler) {
    let ofDomains = round.contexts.trustedDomains?.keySets(for: compiler.tokenRules.map(\.keys)) ?? [:]
    state.keySets = self.state.withLock { $0.fetched.sets }.merging(ofDomains) { fetched, _ in fetched }
  }

  package func didAnnounce(_ round: SnapshotRound, _ compiler: SnapshotCompiler) {
    let servers = compiler.keyServers
    let before = state.withLock { state in
      state.locations = state.locations.filter { servers[$0.key] != nil }
      return exchange(&state.servers, with: servers)
    }
    if before != servers { changes.continuation.yield() }
  }

  /// Returns whether the location is new.
  func note(_ location: HTTPURL, of source: TokenRule.KeySource) -> Bool {
    state.withLock { $0.locations.updateValue(location, forKey: source) != location }
  }
}
