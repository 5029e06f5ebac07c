import JOSE
import Networking
import Primitives
import Synchronization

/// The token keys of one trust domain. They are parsed on first use: each node adds a key, and most meshes use no tokens.
final class LazyKeySet: Sendable {
  private enum State {
    /// The set is not made yet. The previous set is kept so that its keys are not parsed again.
    case waiting(after: JSONWebKeySet?)
    case made(JSONWebKeySet?)
  }

  private let signers: [Certificate]
  private let foreign: [JSONValue]
  private let state: Mutex<State>

  /// - Parameter foreign: the token keys that SPIFFE bundles add, as JWKs.
  init(signers: [Certificate], foreign: [JSONValue], after old: LazyKeySet?) {
    self.signers = signers
    self.foreign = foreign
    state = Mutex(.waiting(after: old?.latest))
  }

  private var latest: JSONWebKeySet? {
    state.withLock { state in
      switch state {
      case .waiting(let set), .made(let set): set
      }
    }
  }

  /// The key set, or nil without keys. An unchanged set stays the same object, by which requests recognize verified tokens.
  var value: JSONWebKeySet? {
    state.withLock { state in
      switch state {
      case .made(let set): return set
      case .waiting(let old):
        let new = JSONWebKeySet(of: signers.compactMap { try? $0.publicKey.der }, and: foreign, after: old)
        let set: JSONWebKeySet? = new == old ? old : new
        state = .made(set)
        return set
      }
    }
  }
}
