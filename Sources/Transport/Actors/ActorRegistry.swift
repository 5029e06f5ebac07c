import Distributed
import Primitives
import Synchronization

/// The actors that live on this node, by name.
final class ActorRegistry: Sendable {
  private let state = Mutex(State())

  private struct State {
    var recipients: [String: Recipient] = [:]
    /// The names of actors whose initialisers are still running.
    var reserved: Set<String> = []
    /// The next actor incarnation. It starts at random, so that it differs from those of other processes.
    var nextLife = UInt64.random(in: .min ... .max)
  }

  /// Reserves a name until `insert` or `removeEnded`, and returns false if it is taken.
  func reserve(_ name: String) -> Bool {
    withHolder(of: name) { state, isAlive in !isAlive && state.reserved.insert(name).inserted }
  }

  /// Retains the named actor until the lock is released, because deinitialising an actor takes the lock again.
  private func withHolder<Value: Sendable>(of name: String, _ body: (inout State, _ isAlive: Bool) -> Value) -> Value {
    let (value, holder) = state.withLock { state in
      let holder = state.recipients[name]?.actor
      return (body(&state, holder != nil), holder)
    }
    return withExtendedLifetime(holder) { value }
  }

  func unusedLife() -> UInt64 {
    state.withLock { state in
      repeat { state.nextLife &+= 1 } while state.nextLife == 0
      return state.nextLife
    }
  }

  func recipient(_ name: String) -> Recipient? { state.withLock { $0.recipients[name] } }

  /// The incarnation of the actor with this name, if it is alive.
  func life(of name: String) -> UInt64? {
    guard let recipient = recipient(name), recipient.actor != nil else { return nil }
    return recipient.life
  }

  /// Registers an actor under the name, and returns the terminated actor that held the name before, if any.
  func insert(_ recipient: Recipient, as name: String) -> Recipient? {
    state.withLock { state in
      state.reserved.remove(name)
      return state.recipients.updateValue(recipient, forKey: name)
    }
  }

  /// Frees a terminated actor's name and returns its recipient; nil if another actor has already taken the name.
  func removeEnded(_ name: String) -> Recipient? {
    withHolder(of: name) { state, isAlive in
      if state.recipients[name] == nil { state.reserved.remove(name) }
      return isAlive ? nil : state.recipients.removeValue(forKey: name)
    }
  }
}

/// Carries a reserved name from `makeActor` to `assignID`, which Swift calls without the initialiser's arguments.
final class ReservedName: Sendable {
  @TaskLocal static var current: ReservedName?
  private let type: any Any.Type
  private let id: Mutex<MeshActorID?>

  init(_ id: MeshActorID, for type: any Any.Type) {
    self.type = type
    self.id = Mutex(id)
  }

  /// Hands the name out once, since the initialiser may create further actors.
  func take(for type: any Any.Type, on node: NodeName) -> MeshActorID? {
    id.withLock { type == self.type && $0?.node == node ? $0.take() : nil }
  }
}
