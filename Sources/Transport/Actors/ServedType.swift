import Distributed
import Synchronization

/// One function that peers may call on actors of one type.
final class ServedFunction: Sendable {
  enum Kind {
    case listed(MeshTarget)
    case plain(PlainFunction)
  }

  let kind: Kind
  let tally = CallTally()

  init(_ kind: Kind) { self.kind = kind }

  /// With its labels: `submit(_:)`.
  var name: String {
    switch kind {
    case .listed(let target): target.function
    case .plain(let function): function.name
    }
  }

  var order: MeshTarget.Order {
    switch kind {
    case .listed(let target): target.order
    case .plain: .concurrent
    }
  }
}

/// A type of actor with the functions that peers may call: those of its table, or without one, all its distributed functions.
final class ServedType: Sendable {
  let name: String
  let errorTypes: [any (Error & Codable).Type]?
  private let type: any DistributedActor.Type
  /// By their names on the wire.
  private let table: [String: ServedFunction]?
  /// The functions of a type without a table that have been called, by the compiler's identifiers.
  private let called = Mutex<[String: ServedFunction]>([:])

  init(_ type: any DistributedActor.Type) {
    self.type = type
    name = ActorNames.wellKnown(type)
    let listing = type as? any MeshActor.Type
    errorTypes = listing?.errorTypes
    table = listing.map { listing in
      Dictionary(listing.targets.map { (listing.wireName(of: $0), ServedFunction(.listed($0))) }) { first, _ in first }
    }
  }

  var hasTable: Bool { table != nil }

  func conforms(to protocolName: Substring) -> Bool { Conformance(of: type, to: protocolName) != nil }

  func function(_ identifier: String) throws(MeshError) -> ServedFunction {
    if let known = table?[identifier] ?? called.withLock({ $0[identifier] }) { return known }
    if hasTable {
      throw MeshError(.unknownTarget, "\(name) has no target '\(identifier)'; the nodes may run different versions")
    }
    let new = ServedFunction(.plain(try PlainFunction(identifier, of: type)))
    return called.withLock { called in
      if called[identifier] == nil { called[identifier] = new }
      return called[identifier] ?? new
    }
  }

  var servedCalls: [ServedCalls] {
    let functions: [ServedFunction] = Array((table ?? called.withLock { $0 }).values)
    return functions.flatMap { $0.tally.read(actor: name, function: $0.name) }
  }
}
