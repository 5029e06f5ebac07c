import Primitives

/// The head of a request: the bytes before its arguments (docs/internals/wire.md).
///
/// `remaining u32 ms · route u32 · flags u8 · [trace 24 bytes] · argument count u8`
struct CallHead: Hashable, Sendable {
  static let traceFlag: UInt8 = 1
  /// Set by a peer whose call has generic substitutions, which are refused.
  static let genericsFlag: UInt8 = 2
  static let fixedBytes = 9
  static let traceBytes = 24

  var remainingMilliseconds: UInt32
  var route: UInt32
  var trace: CallTrace?
  var hasGenerics = false
  var arguments: Int
  /// Where the arguments begin.
  var end: Int

  init(parsing body: [UInt8]) throws(ByteError) {
    var reader = ByteReader(body)
    remainingMilliseconds = try reader.uint32()
    route = try reader.uint32()
    let flags = try reader.uint8()
    guard flags & ~(Self.traceFlag | Self.genericsFlag) == 0 else { throw .malformed }
    hasGenerics = flags & Self.genericsFlag != 0
    if flags & Self.traceFlag != 0 {
      trace = CallTrace(traceHigh: try reader.uint64(), traceLow: try reader.uint64(), span: try reader.uint64())
    }
    arguments = Int(try reader.uint8())
    guard arguments <= CallLimits.argumentsMax else { throw .tooLong }
    end = body.count - reader.remaining
  }

  /// The request header, with zeros in the fields that `fill` sets when the call is sent.
  static func placeholder(trace: CallTrace?) -> [UInt8] {
    var writer = ByteWriter(reserving: 256)
    writer.uint32(0)
    writer.uint32(0)
    writer.uint8(trace == nil ? 0 : Self.traceFlag)
    if let trace {
      writer.uint64(trace.traceHigh)
      writer.uint64(trace.traceLow)
      writer.uint64(trace.span)
    }
    writer.uint8(0)
    return writer.bytes
  }

  static func fill(_ body: inout [UInt8], remainingMilliseconds: UInt32, route: UInt32, arguments: Int) {
    for offset in 0..<4 {
      let shift = UInt32(24 - 8 * offset)
      body[offset] = UInt8(truncatingIfNeeded: remainingMilliseconds >> shift)
      body[4 + offset] = UInt8(truncatingIfNeeded: route >> shift)
    }
    let count = body[8] & traceFlag == 0 ? fixedBytes : fixedBytes + traceBytes
    body[count] = UInt8(clamping: arguments)
  }
}

/// The actor and function that a route number abbreviates on a link.
struct CallRoute: Hashable, Sendable {
  var actor: String
  var target: String

  init(actor: String, target: String) {
    self.actor = actor
    self.target = target
  }

  init(parsing body: [UInt8]) throws(ByteError) {
    var reader = ByteReader(body)
    actor = try reader.string(max: CallLimits.actorNameBytesMax)
    target = try reader.string(max: CallLimits.targetBytesMax)
    try reader.finish()
  }

  var body: [UInt8] {
    var writer = ByteWriter()
    writer.string(actor)
    writer.string(target)
    return writer.bytes
  }
}

/// A reply's first byte.
enum ReplyStatus: UInt8 {
  /// One value follows.
  case value = 0
  case void = 1
  /// Code, retryable and message follow.
  case error = 2
  /// The name of an error's type and the error follow, as two values.
  case typedError = 3
}

/// A reply that carries one of an actor's `errorTypes`. A peer cannot make this node decode any other type.
enum TypedErrorReply {
  /// Returns nil if the error is not listed or cannot be encoded.
  static func body(of error: any Error, among types: [any (Error & Codable).Type]) -> [UInt8]? {
    guard types.contains(where: { $0 == type(of: error) }), let value = error as? any Encodable else { return nil }
    let writer = ValueWriter(prefix: [ReplyStatus.typedError.rawValue])
    guard (try? writer.append(name(of: type(of: error)))) != nil, (try? writer.append(value)) != nil else { return nil }
    return writer.bytes
  }

  /// Throws the error in a reply, if there is one.
  static func rethrow(_ body: [UInt8], of actor: any Any.Type, in system: SocketActorSystem) throws {
    guard body.first == ReplyStatus.typedError.rawValue, let types = (actor as? any MeshActor.Type)?.errorTypes, !types.isEmpty,
      let tape = try? ValueTape(body, from: 1, count: 2), let sent = try? tape.string(0)
    else { return }
    tape.system = system
    guard let type = types.first(where: { name(of: $0) == sent }), let error = try? tape.decode(type, at: 1) else { return }
    throw error
  }

  /// Leaves out the module and private contexts, so that two programs may each declare the type.
  private static func name(of type: any Any.Type) -> String {
    String(reflecting: type).split(separator: ".").dropFirst().filter { !$0.hasPrefix("(") }.joined(separator: ".")
  }
}

extension MeshError {
  /// The error as the body of a reply.
  var replyBody: [UInt8] {
    var writer = ByteWriter()
    writer.uint8(ReplyStatus.error.rawValue)
    writer.uint8(code.rawValue)
    writer.bool(retryable)
    let text = message.utf8.count <= CallLimits.errorBytesMax ? message : Self.shortened(message)
    writer.string(text)
    return writer.bytes
  }

  private static func shortened(_ message: String) -> String {
    var bytes = Array(message.utf8.prefix(CallLimits.errorBytesMax))
    while let last = bytes.last, last & 0xC0 == 0x80 { bytes.removeLast() }
    if let last = bytes.last, last >= 0x80 { bytes.removeLast() }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Reads what follows the status; a code of a newer version becomes `internal`.
  init(parsingReply reader: inout ByteReader) throws(ByteError) {
    let code = Code(rawValue: try reader.uint8()) ?? .internal
    let retryable = try reader.bool()
    let message = try reader.string(max: CallLimits.errorBytesMax)
    try reader.finish()
    self.init(code, message, retryable: retryable)
  }
}
