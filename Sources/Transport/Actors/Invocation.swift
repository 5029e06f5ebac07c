import Distributed

/// Gathers a call's arguments straight into the body of its request frame.
public struct MeshInvocationEncoder: DistributedTargetInvocationEncoder {
  public typealias SerializationRequirement = any Codable

  let writer: ValueWriter
  private(set) var arguments = 0
  var types = TypeDigest()

  init(trace: CallTrace?) { writer = ValueWriter(prefix: CallHead.placeholder(trace: trace)) }

  public mutating func recordGenericSubstitution<T>(_ type: T.Type) throws {
    throw MeshError(.invalid, "a generic function cannot be called remotely, nor can one in an extension of a protocol")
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
  public mutating func doneRecording() throws {}
}

/// Hands out a call's arguments, all of which were checked for form before the first is decoded.
public struct MeshInvocationDecoder: DistributedTargetInvocationDecoder {
  public typealias SerializationRequirement = any Codable

  private let tape: ValueTape
  private let count: Int
  private var next = 0
  /// The index of the next argument in the `ValueTape`.
  private var index = 0

  init(body: [UInt8], head: CallHead, system: SocketActorSystem? = nil) throws {
    count = head.arguments
    do {
      tape = try ValueTape(body, from: head.end, count: head.arguments)
      tape.system = system
    } catch {
      throw MeshError(.badArguments, "the arguments cannot be read: \(error)")
    }
  }

  public mutating func decodeGenericSubstitutions() throws -> [any Any.Type] { [] }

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

/// Required by `DistributedActorSystem` but never instantiated, since `MeshTarget` runs calls instead of Swift's runtime.
public struct MeshResultHandler: DistributedTargetInvocationResultHandler {
  public typealias SerializationRequirement = any Codable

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

  public func onReturn<Success: Codable>(value: Success) async throws {}
  public func onReturnVoid() async throws {}
  public func onThrow<Failure: Error>(error: Failure) async throws {}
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
