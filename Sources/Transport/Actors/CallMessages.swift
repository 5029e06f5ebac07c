import Primitives

/// The head of a request: the bytes before its arguments (docs/internals/wire.md).
///
/// `remaining u32 ms · route u32 · flags u8 · [trace 24 bytes] · argument count u8`
struct CallHead: Hashable, Sendable {
  static let traceFlag: UInt8 = 1
  /// The names of the call's generic arguments follow its arguments, as one more value.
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
  var values: Int { arguments + (hasGenerics ? 1 : 0) }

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

  static func markGeneric(_ body: inout [UInt8]) { body[8] |= genericsFlag }

  static func fill(_ body: inout [UInt8], remainingMilliseconds: UInt32, route: UInt32, arguments: Int) {
    for offset in 0..<4 {
      let shift = UInt32(24 - 8 * offset)
      body[offset] = UInt8(truncatingIfNeeded: remainingMilliseconds >> shift)
      body[4 + offset] = UInt8(truncatingIfNeeded: route >> shift)
    }
    let hasTrace = body[8] & traceFlag != 0
    let argumentCountOffset = hasTrace ? fixedBytes + traceBytes : fixedBytes
    body[argumentCountOffset] = UInt8(clamping: arguments)
  }
}

/// The actor and function that a route number abbreviates on a link.
struct CallRoute: Hashable, Sendable {
  var actor: String
  var target: String
  /// Nil for whichever actor has the name.
  var life: UInt64?

  init(actor: String, target: String, life: UInt64? = nil) {
    self.actor = actor
    self.target = target
    self.life = life
  }

  init(parsing body: [UInt8]) throws(ByteError) {
    var reader = ByteReader(body)
    actor = try reader.string(max: CallLimits.actorNameBytesMax)
    target = try reader.string(max: CallLimits.targetBytesMax)
    life = reader.isAtEnd ? nil : try reader.uint64()
    try reader.finish()
  }

  var body: [UInt8] {
    var writer = ByteWriter()
    writer.string(actor)
    writer.string(target)
    if let life { writer.uint64(life) }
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

/// A reply that carries an error type defined by the application.
///
/// A `MeshActor` sends only the errors listed in its `errorTypes`, and its callers decode no other type. Any other actor sends
/// every `Codable` error, identified by the mangled name of its type.
enum TypedErrorReply {
  /// Returns nil if the error is not to be sent or cannot be encoded.
  ///
  /// - Parameter listed: the `errorTypes` of a `MeshActor`; nil for any other actor.
  static func body(of error: any Error, among listed: [any (Error & Codable).Type]?) -> [UInt8]? {
    guard let value = error as? any Codable, let name = wireName(of: type(of: error), among: listed) else { return nil }
    let writer = ValueWriter(prefix: [ReplyStatus.typedError.rawValue])
    guard (try? writer.append(name)) != nil, (try? writer.append(value)) != nil else { return nil }
    return writer.bytes
  }

  private static func wireName(of type: any Any.Type, among listed: [any (Error & Codable).Type]?) -> String? {
    if let listed { return listed.contains { $0 == type } ? name(of: type) : nil }
    // A private type has no name by which a peer could find it.
    return _mangledTypeName(type).flatMap { _typeByName($0) == type ? $0 : nil }
  }

  /// The error in a reply, if there is one that this program may decode.
  static func error(in body: [UInt8], of actor: any Any.Type, in system: SocketActorSystem) -> (any Error)? {
    guard body.first == ReplyStatus.typedError.rawValue, let tape = try? ValueTape(body, from: 1, count: 2),
      let sent = try? tape.string(0), let type = errorType(named: sent, of: actor)
    else { return nil }
    tape.system = system
    return try? tape.decode(type, at: 1)
  }

  private static func errorType(named sent: String, of actor: any Any.Type) -> (any (Error & Codable).Type)? {
    if let listing = actor as? any MeshActor.Type { return listing.errorTypes.first { name(of: $0) == sent } }
    return sent.utf8.count <= CallLimits.targetBytesMax ? _typeByName(sent) as? any (Error & Codable).Type : nil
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

  /// Cuts the message at the limit, and drops its last character unless that is ASCII, since it may be incomplete.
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
