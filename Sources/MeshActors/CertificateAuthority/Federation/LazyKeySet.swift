import JOSE
import Networking
import Primitives
import Synchronization

/// The keys for the tokens of one trust domain, put together when somebody first asks: every node has one, and most meshes use no tokens.
final class LazyKeySet: Sendable {
  private enum State {
    /// With the last set that was made, whose keys are not read again.
    case waiting(after: JSONWebKeySet?)
    case made(JSONWebKeySet?)
  }

  private let signers: [Certificate]
  private let foreign: [JSONValue]
  private let state: Mutex<State>

  /// - Parameter foreign: keys of SPIFFE bundles.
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

  /// Nil without any key. A set that stays is the same object, by which requests know the tokens that were verified with it.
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
