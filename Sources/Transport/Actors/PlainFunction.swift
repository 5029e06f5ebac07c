import Distributed

/// A distributed function of an actor without a table, which Swift's runtime finds and runs.
///
/// The runtime checks nothing: it would run another type's method on the actor's memory. So a call runs only if its function
/// and its generic arguments belong to the actor's type.
struct PlainFunction: Sendable {
  /// Where the first generic arguments of a call come from.
  private enum Context {
    /// They are the actor's own, whose names are listed as in `Swift.Int, Swift.String`. Empty if it is not generic.
    case actor(arguments: String)
    /// The first is the type that conforms to the protocol.
    case someProtocol
  }

  /// With its labels: `add(_:)`.
  let name: String
  private let identifier: String
  private let type: any DistributedActor.Type
  private let context: Context
  private let genericParameters: Int

  init(_ identifier: String, of type: any DistributedActor.Type) throws(MeshError) {
    guard let signature = FunctionSignature(identifier: identifier) else {
      let rules = "both programs need the same module with the actor, and a protocol's stub cannot use its associated types"
      throw MeshError(.unknownTarget, "\(type) has no function '\(identifier)'; \(rules)")
    }
    self.identifier = identifier
    self.type = type
    name = TargetNames.function(RemoteCallTarget(identifier))
    genericParameters = signature.genericParameters
    let (typeName, lists) = FunctionSignature.splittingGenerics(Self.name(of: type)[...])
    let isOfActor = signature.context == typeName
    guard isOfActor || Self.type(type, conformsTo: signature.context.filter { $0 != "$" }[...]) else {
      let cause = signature.context.isEmpty ? "declare its actor outside of functions" : "it belongs to \(signature.context)"
      throw MeshError(.unknownTarget, "\(name) cannot be called on a \(type): \(cause)")
    }
    context = isOfActor ? .actor(arguments: lists.joined(separator: ", ")) : .someProtocol
    // In these two cases, the code that Swift 6.3 generates passes the wrong types and crashes.
    let hasGenericContext = !isOfActor || !lists.isEmpty
    if hasGenericContext, genericParameters > 0 {
      throw MeshError(.invalid, "Swift cannot run \(name) remotely, since it is generic within a generic actor or a protocol")
    }
    if signature.context.contains("$"), signature.hasAssociatedType {
      throw MeshError(.invalid, "Swift cannot run \(name) remotely, since it uses an associated type of its protocol")
    }
  }

  private static func name(of type: any Any.Type) -> String {
    FunctionSignature.withoutDecorations(String(reflecting: type)[...])
  }

  /// - Parameter protocolName: with its module. Nested and private protocols are not found.
  static func type(_ type: any Any.Type, conformsTo protocolName: Substring) -> Bool {
    let parts = protocolName.split(separator: ".")
    let isPlain = protocolName.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_" || $0 == ".") }
    // The compiler's name of `any Module.Greeter.Type`.
    let mangled = parts.map { "\($0.count)\($0)" }.joined() + "_pXp"
    guard parts.count == 2, isPlain, let metatype = _typeByName(mangled) else { return false }
    func isInstance<Metatype>(_: Metatype.Type) -> Bool { type is Metatype }
    return _openExistential(metatype, do: isInstance)
  }

  /// Runs the function, and returns the body of its reply.
  func run(on actor: some DistributedActor, _ decoder: inout MeshInvocationDecoder, in system: SocketActorSystem) async throws
    -> [UInt8]
  {
    decoder.substitutions = try substitutions(named: decoder.substitutionNames())
    let handler = MeshResultHandler()
    do {
      try await system.executeDistributedTarget(
        on: actor, target: RemoteCallTarget(identifier), invocationDecoder: &decoder, handler: handler)
    } catch let error as ExecuteDistributedTargetError {
      throw MeshError(.badArguments, "Swift cannot run \(name): \(error.message)")
    }
    return try handler.reply()
  }

  private func substitutions(named names: [String]) throws(MeshError) -> [any Any.Type] {
    guard case .actor(let arguments) = context else { return [type] }
    let types = try names.map { mangled throws(MeshError) in
      guard let type = _typeByName(mangled) else {
        throw MeshError(.badArguments, "this program lacks the type '\(mangled)' in the call of \(name), or it is private")
      }
      return type
    }
    let fits = arguments.isEmpty ? types.count == genericParameters : types.map(Self.name).joined(separator: ", ") == arguments
    guard fits else { throw MeshError(.badArguments, "the generic arguments \(types) do not fit \(type).\(name)") }
    return types
  }
}
