import Distributed

/// Gathers a call's arguments straight into the body of its request frame.
public struct MeshInvocationEncoder: DistributedTargetInvocationEncoder {
  public typealias SerializationRequirement = any Codable

  let writer: ValueWriter
  private(set) var arguments = 0
  var types = TypeDigest()
  /// The compiler's names of the call's generic arguments.
  private(set) var substitutions: [String] = []

  init(trace: CallTrace?) { writer = ValueWriter(prefix: CallHead.placeholder(trace: trace)) }

  public mutating func recordGenericSubstitution<T>(_ type: T.Type) throws {
    guard let name = _mangledTypeName(type) else { throw MeshError(.invalid, "\(type) has no name that a peer could look up") }
    substitutions.append(name)
  }

  public mutating func recordArgument<Value: Codable>(_ argument: RemoteCallArgument<Value>) throws {
    guard arguments < CallLimits.argumentsMax else {
      throw MeshError(.invalid, "a remote call has at most \(CallLimits.argumentsMax) arguments")
    }
    do {
      try writer.append(argument.value)
    } catch {
      throw MeshError(.invalid, "argument \(arguments + 1): \(error)")
    }
    arguments += 1
    types.add(Value.self)
  }

  public mutating func recordReturnType<R: Codable>(_ type: R.Type) throws { types.add(type) }
  public mutating func recordErrorType<E: Error>(_ type: E.Type) throws {}

  public mutating func doneRecording() throws {
    guard !substitutions.isEmpty else { return }
    try writer.append(substitutions)
    writer.edit(CallHead.markGeneric)
  }
}

/// Hands out a call's arguments, all of which were checked for form before the first is decoded.
public struct MeshInvocationDecoder: DistributedTargetInvocationDecoder {
  public typealias SerializationRequirement = any Codable

  private let tape: ValueTape
  private let count: Int
  private var next = 0
  /// The index of the next argument in the `ValueTape`.
  private var index = 0
  private let hasGenerics: Bool
  /// The generic arguments for Swift's runtime, once they have been checked.
  var substitutions: [any Any.Type] = []

  init(body: [UInt8], head: CallHead, system: SocketActorSystem? = nil) throws {
    count = head.arguments
    hasGenerics = head.hasGenerics
    do {
      tape = try ValueTape(body, from: head.end, count: head.values)
      tape.system = system
    } catch {
      throw MeshError(.badArguments, "the arguments cannot be read: \(error)")
    }
  }

  func substitutionNames() throws(MeshError) -> [String] {
    guard hasGenerics else { return [] }
    // The names are the value that follows the arguments, so skip those.
    let last = (0..<count).reduce(0) { index, _ in Int(tape.nodes[index].end) }
    guard let names = try? tape.decode([String].self, at: last), names.count <= CallLimits.argumentsMax,
      names.allSatisfy({ $0.utf8.count <= CallLimits.targetBytesMax })
    else { throw MeshError(.badArguments, "the generic arguments cannot be read") }
    return names
  }

  public mutating func decodeGenericSubstitutions() throws -> [any Any.Type] { substitutions }

  public mutating func decodeNextArgument<Argument: Codable>() throws -> Argument {
    guard next < count else { throw MeshError(.badArguments, "the call has only \(count) arguments") }
    defer {
      index = Int(tape.nodes[index].end)
      next += 1
    }
    do {
      return try tape.decodeChecked(Argument.self, at: index)
    } catch {
      throw MeshError(.badArguments, "argument \(next + 1) is not a \(Argument.self): \(ValueError.text(error))")
    }
  }

  public mutating func decodeErrorType() throws -> (any Any.Type)? { nil }
  public mutating func decodeReturnType() throws -> (any Any.Type)? { nil }
}

/// Takes the outcome of a function that Swift's runtime has run.
public struct MeshResultHandler: DistributedTargetInvocationResultHandler {
  public typealias SerializationRequirement = any Codable

  private final class Outcome {
    var reply: Result<[UInt8], any Error> = .success([ReplyStatus.void.rawValue])
  }

  private let outcome = Outcome()

  /// The body of the reply, or the function's error.
  func reply() throws -> [UInt8] { try outcome.reply.get() }

  /// A result as the body of a reply.
  static func body(of value: some Codable) -> [UInt8] {
    let writer = ValueWriter(prefix: [ReplyStatus.value.rawValue])
    do {
      try writer.append(value)
      return writer.bytes
    } catch {
      return MeshError(.internal, "the result cannot be encoded: \(ValueError.text(error))").replyBody
    }
  }

  public func onReturn<Success: Codable>(value: Success) async throws { outcome.reply = .success(Self.body(of: value)) }
  public func onReturnVoid() async throws {}
  public func onThrow<Failure: Error>(error: Failure) async throws { outcome.reply = .failure(error) }
}

extension ValueError {
  /// Describes a coding error without revealing any values.
  static func text(_ error: any Error) -> String {
    switch error {
    case let error as ValueError: error.description
    case is DecodingError: "a value is not one that the type allows"
    default: "\(type(of: error))"
    }
  }
}
