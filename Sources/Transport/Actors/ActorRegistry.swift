import Distributed
import Primitives
import Synchronization

/// The actors that live on this node, by name.
///
/// An actor that ends takes the lock to free its name. So `withExtendedLifetime` delays releases until the lock is free.
final class ActorRegistry: Sendable {
  private let state = Mutex(State())

  private struct State {
    var recipients: [String: Recipient] = [:]
    /// The lives of actors whose initialisers are still running.
    var reserved: [String: UInt64] = [:]
    var types: [ObjectIdentifier: ServedType] = [:]
    /// The counter for `MeshActorID.life`. It starts at random, so that its numbers differ from those of other processes.
    var nextLife = UInt64.random(in: .min ... .max)
  }

  /// Reserves a name until `insert` or `remove`, and returns the life of its actor; nil if the name is taken.
  func reserve(_ name: String) -> UInt64? {
    let life = unusedLife()
    // Ending an actor takes the lock again, so the holder must be released after it.
    let (isFree, holder) = state.withLock { state in
      let holder = state.recipients[name]?.actor
      let isFree = holder == nil && state.reserved[name] == nil
      if isFree { state.reserved[name] = life }
      return (isFree, holder)
    }
    return withExtendedLifetime(holder) { isFree ? life : nil }
  }

  func unusedLife() -> UInt64 {
    state.withLock { state in
      repeat { state.nextLife &+= 1 } while state.nextLife == 0
      return state.nextLife
    }
  }

  /// The actor with this name, and with this life if one is given. It may be about to end.
  func recipient(_ name: String, life: UInt64?) -> Recipient? {
    let named = state.withLock { $0.recipients[name] } ?? recipient(byProtocol: name)
    return life == nil || named?.life == life ? named : nil
  }

  private func recipient(byProtocol name: String) -> Recipient? {
    guard let (protocolName, suffix) = ActorNames.byProtocol(name) else { return nil }
    let names = types.filter { !$0.hasTable }.map { $0.name + suffix }.sorted()
    let candidates = state.withLock { state in names.compactMap { state.recipients[$0] } }
    return candidates.first { $0.type.conforms(to: protocolName) }
  }

  func insert<Act: DistributedActor>(_ actor: Act, on linkExecutor: LinkExecutor) where Act.ID == MeshActorID {
    guard let life = actor.id.life else { return }
    let recipient = Recipient(actor, of: servedType(Act.self), life: life, on: actor is any LinkActor ? linkExecutor : nil)
    let former = state.withLock { state in
      state.reserved[actor.id.name] = nil
      return state.recipients.updateValue(recipient, forKey: actor.id.name)
    }
    withExtendedLifetime(former) {}
  }

  /// Frees the name of an ended actor, unless another has taken it already.
  func remove(_ id: MeshActorID) {
    let ended = state.withLock { state in
      if state.reserved[id.name] == id.life { state.reserved[id.name] = nil }
      return state.recipients[id.name]?.life == id.life ? state.recipients.removeValue(forKey: id.name) : nil
    }
    withExtendedLifetime(ended) {}
  }

  /// The types of all actors that have lived here.
  var types: [ServedType] { state.withLock { Array($0.types.values) } }

  func servedType<Act: DistributedActor>(_ type: Act.Type) -> ServedType {
    let key = ObjectIdentifier(type)
    if let known = state.withLock({ $0.types[key] }) { return known }
    let new = ServedType(type)
    return withExtendedLifetime(new) {
      state.withLock { state in
        if state.types[key] == nil { state.types[key] = new }
        return state.types[key] ?? new
      }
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
