import Distributed

/// A distributed function of an actor that is not a `MeshActor`. Swift's runtime looks the function up and runs it.
///
/// The runtime does not check the actor's type, and would run another type's method on the actor's memory. So a call runs only
/// if its function and its generic arguments belong to the actor's type.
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
      let rules =
        "both programs need the same module with the actor, and a stub can call only its protocol's requirements without associated types"
      throw MeshError(.unknownTarget, "\(type) has no function '\(identifier)'; \(rules)")
    }
    self.identifier = identifier
    self.type = type
    name = TargetNames.function(RemoteCallTarget(identifier))
    genericParameters = signature.genericParameters
    let (typeName, lists) = FunctionSignature.splittingGenerics(Self.name(of: type)[...])
    let isOfActor = signature.context == typeName
    let conformance = isOfActor ? nil : Conformance(of: type, to: signature.context.filter { $0 != "$" }[...])
    guard isOfActor || conformance != nil else {
      let cause = signature.context.isEmpty ? "declare its actor outside of functions" : "it belongs to \(signature.context)"
      throw MeshError(.unknownTarget, "\(name) cannot be called on a \(type): \(cause)")
    }
    context = isOfActor ? .actor(arguments: lists.joined(separator: ", ")) : .someProtocol
    if let reason = Self.obstacle(to: signature, isInGenericContext: !isOfActor || !lists.isEmpty, conformance) {
      throw MeshError(.invalid, "Swift cannot run \(name) remotely, since \(reason)")
    }
  }

  /// The code that Swift 6.3 generates fails in these cases, and in most of them it crashes.
  private static func obstacle(to signature: FunctionSignature, isInGenericContext: Bool, _ conformance: Conformance?)
    -> String?
  {
    if isInGenericContext, signature.genericParameters > 0 { return "it is generic within a generic actor or a protocol" }
    if signature.isInConstrainedExtension { return "its extension requires a conformance; require that in the actor itself" }
    if signature.hasAssociatedType { return "it takes or returns an associated type; wrap that in a generic struct" }
    if signature.context.contains("$"), conformance?.lacksFunctions == true {
      return "the optimiser has removed functions of its protocol; declare the protocol public"
    }
    return nil
  }

  private static func name(of type: any Any.Type) -> String {
    FunctionSignature.withoutDecorations(String(reflecting: type)[...])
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
