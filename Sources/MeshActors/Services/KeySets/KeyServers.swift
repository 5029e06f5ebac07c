import MeshCompiler
import Primitives
import Proxy
import SnapshotModel
import Synchronization

/// The state shared by the compiler and `JWKSCache`: the in-mesh services that serve JWKS, and the fetched keys.
public final class KeyServers: SnapshotInput, SnapshotSubscriber {
  private struct State {
    var servers: [TokenRule.KeySource: [KeyServer]] = [:]
    /// The JWKS URLs from the OpenID configurations of in-mesh issuers, if they point to another server.
    var locations: [TokenRule.KeySource: HTTPURL] = [:]
    var fetched = JWKSCache.Holdings()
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

  /// Gives the proxy the key sets for its token rules: the fetched ones, and those of trusted domains. A fetched set wins.
  package func complete(_ proxyState: inout ProxyState, _ round: SnapshotRound, _ compiler: SnapshotCompiler) {
    let ofTrustedDomains = round.contexts.trustedDomains?.keySets(for: compiler.tokenRules.map(\.keys)) ?? [:]
    let fetchedSets = state.withLock { $0.fetched.sets }
    proxyState.keySets = fetchedSets.merging(ofTrustedDomains) { fetched, _ in fetched }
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
