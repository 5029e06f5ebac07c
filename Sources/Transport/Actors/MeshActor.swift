import Distributed
import Primitives

/// One distributed function or property that other nodes may call.
public struct MeshTarget: Sendable {
  public enum Order: Hashable, Sendable {
    /// Started after the calls before it have finished: one at a time per actor.
    case serial
    /// Started in order, but the next call does not wait for it. For calls that wait long.
    case concurrent
  }

  /// Decodes the arguments, runs the target on an actor of its type, and encodes the body of the reply.
  typealias Run = @Sendable (any DistributedActor, inout MeshInvocationDecoder) async throws -> [UInt8]

  /// The function with its labels: `submit(_:)`.
  let function: String
  package let order: Order
  let arguments: [any Any.Type]
  let run: Run
  private let result: (any Any.Type)?
  /// Actor and function: `ConfigActor.submit(_:)`.
  package let name: String

  /// Exposes a function: `MeshTarget("add(_:)") { (counter: Counter, n: Int) in try await counter.add(n) }`.
  public init<Act: MeshActor, each Argument: Codable & Sendable, Result: Codable & Sendable>(
    _ function: String, order: Order = .serial, call: @escaping @Sendable (Act, repeat each Argument) async throws -> Result
  ) {
    self.init(Act.self, function, Self.list(repeat (each Argument).self), result: Result.self, order) { actor, decoder in
      let actor = try Self.cast(actor, to: Act.self)
      let arguments = (repeat try decoder.decodeNextArgument() as each Argument)
      return MeshResultHandler.body(of: try await call(actor, repeat each arguments))
    }
  }

  /// Exposes a function without a result to remote callers.
  public init<Act: MeshActor, each Argument: Codable & Sendable>(
    _ function: String, order: Order = .serial, call: @escaping @Sendable (Act, repeat each Argument) async throws -> Void
  ) {
    self.init(Act.self, function, Self.list(repeat (each Argument).self), result: nil, order) { actor, decoder in
      let actor = try Self.cast(actor, to: Act.self)
      let arguments = (repeat try decoder.decodeNextArgument() as each Argument)
      try await call(actor, repeat each arguments)
      return [ReplyStatus.void.rawValue]
    }
  }

  private init(
    _ actor: any Any.Type, _ function: String, _ arguments: [any Any.Type], result: (any Any.Type)?, _ order: Order,
    run: @escaping Run
  ) {
    name = "\(actor).\(function)"
    self.function = function
    self.arguments = arguments
    self.result = result
    self.order = order
    self.run = run
  }

  /// The name with the types that both nodes have to agree on: `Counter.add(_:): (Int) -> Int`.
  package var signature: String {
    "\(name): (\(arguments.map { "\($0)" }.joined(separator: ", "))) -> \(result ?? Void.self)"
  }

  var types: TypeDigest {
    var digest = TypeDigest()
    for argument in arguments { digest.add(argument) }
    if let result { digest.add(result) }
    return digest
  }

  private static func cast<Act: MeshActor>(_ actor: any DistributedActor, to type: Act.Type) throws(MeshError) -> Act {
    guard let actor = actor as? Act else { throw MeshError(.internal, "the targets of \(actor.id) list a function of \(type)") }
    return actor
  }

  private static func list<each Argument>(_ types: repeat (each Argument).Type) -> [any Any.Type] {
    var list: [any Any.Type] = []
    for type in repeat each types { list.append(type) }
    return list
  }
}

/// A distributed actor with a table of the functions that other nodes may call.
///
/// Only the closures in `targets` run for a peer, under names that outlast changes to the program.
public protocol MeshActor: DistributedActor where ActorSystem == SocketActorSystem {
  /// The well-known name under which the first actor of this type is found on its node. `makeActor` names others.
  static var name: String { get }
  static var targets: [MeshTarget] { get }
  /// The functions that have another name on the wire than in `targets`, so that renaming one does not break its callers.
  static var wireNames: [String: String] { get }
  /// The error types besides `MeshError` that are sent to remote callers intact. Others might leak sensitive data.
  static var errorTypes: [any (Error & Codable).Type] { get }
}

extension MeshActor {
  /// The actor of this type on a node: the actor itself when it lives here, otherwise a proxy.
  ///
  /// - Throws: `MeshError.unknownActor` when the node is this one and no such actor lives here.
  package static func on(_ node: NodeName, using system: SocketActorSystem) throws -> Self {
    try resolve(id: MeshActorID(node: node, name: name), using: system)
  }

  public static var wireNames: [String: String] { [:] }
  public static var errorTypes: [any (Error & Codable).Type] { [] }

  static func wireName(of target: MeshTarget) -> String { wireNames[target.function] ?? target.function }
}
