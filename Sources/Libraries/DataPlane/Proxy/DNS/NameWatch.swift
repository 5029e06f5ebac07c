import Networking
import Primitives
import Synchronization

/// Keeps the host names of endpoints resolved: queries again when the TTL expires, and reports changed addresses (Envoy's
/// STRICT_DNS). While no server responds, the last result stays.
final class NameWatch: Sendable {
  private struct State {
    /// The watched names, each with a number that distinguishes this watch from an earlier one of the same name.
    var wanted: [String: UInt64] = [:]
    var known: [String: [IPAddress]] = [:]
    var nextNumber: UInt64 = 0
    var changed: (@Sendable () -> Void)?
  }

  private let resolver: Resolver
  private let state = Mutex(State())

  init(_ resolver: Resolver) { self.resolver = resolver }

  /// Addresses by name, as far as they are known.
  var addresses: [String: [IPAddress]] { state.withLock { $0.known } }

  /// Replaces the set of watched names. `changed` is called on the resolver's thread when a name's addresses change.
  func watch(_ names: [String], changed: @escaping @Sendable () -> Void) {
    let addedNames = state.withLock { state -> [(String, UInt64)] in
      state.changed = changed
      let wanted = Set(names)
      guard wanted != Set(state.wanted.keys) else { return [] }
      state.wanted = state.wanted.filter { wanted.contains($0.key) }
      state.known = state.known.filter { wanted.contains($0.key) }
      return names.compactMap { name in
        guard state.wanted[name] == nil else { return nil }
        state.nextNumber &+= 1
        state.wanted[name] = state.nextNumber
        return (name, state.nextNumber)
      }
    }
    for (name, number) in addedNames { ask(name, number) }
  }

  private func ask(_ name: String, _ number: UInt64) {
    resolver.ask(name) { found, life in
      let (isWatched, changed) = self.state.withLock { state -> (Bool, (@Sendable () -> Void)?) in
        guard state.wanted[name] == number else { return (false, nil) }
        guard found.isAnswered, state.known[name].map(Set.init) != Set(found.addresses) else { return (true, nil) }
        state.known[name] = found.addresses
        return (true, state.changed)
      }
      guard isWatched else { return }
      changed?()
      self.resolver.after(life) { self.askAgain(name, number) }
    }
  }

  private func askAgain(_ name: String, _ number: UInt64) {
    guard state.withLock({ $0.wanted[name] == number }) else { return }
    ask(name, number)
  }
}
