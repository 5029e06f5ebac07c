import Primitives
import SnapshotModel
import Synchronization

/// What the compiler and the `JWKSCache` tell each other of the services of the mesh that publish keys.
public final class KeyServers: Sendable {
  private struct State {
    var servers: [TokenRule.KeySource: [KeyServer]] = [:]
    var locations: [TokenRule.KeySource: HTTPURL] = [:]
  }
  private let state = Mutex(State())
  /// Yields when `all` has changed, for one reader.
  public let changes = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))

  /// Those of the snapshot that is served. Sources that are not here are outside the mesh.
  public var all: [TokenRule.KeySource: [KeyServer]] { state.withLock { $0.servers } }

  /// Where the OpenID configurations of issuers in the mesh have their keys, if on another server.
  var locations: [TokenRule.KeySource: HTTPURL] { state.withLock { $0.locations } }

  func use(_ servers: [TokenRule.KeySource: [KeyServer]]) {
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
