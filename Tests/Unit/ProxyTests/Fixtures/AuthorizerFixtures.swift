import HTTPCodec
import Primitives
import Protobuf
import SnapshotModel

/// An answer of an authorizer (`envoy.service.auth.v3.CheckResponse`), as a server writes it.
struct CheckAnswer: Sendable {
  typealias Fields = [(name: String, value: String, append: Bool?)]
  var code: UInt64 = 0
  var allowed: (@Sendable (inout ProtobufWriter) -> Void)?
  var denied: (@Sendable (inout ProtobufWriter) -> Void)?

  static let allow = CheckAnswer()

  static func allow(
    _ fields: Fields = [], removing removed: [String] = [], response: Fields = [], queries: [(String, String)] = [],
    removingQueries: [String] = []
  ) -> CheckAnswer {
    CheckAnswer { message in
      for field in fields { message.write(2) { write(field, to: &$0) } }
      for name in removed { message.write(5, name) }
      for field in response { message.write(6) { write(field, to: &$0) } }
      for query in queries {
        message.write(7) { parameter in
          parameter.write(1, query.0)
          parameter.write(2, query.1)
        }
      }
      for name in removingQueries { message.write(8, name) }
    }
  }

  static func deny(status: UInt64? = nil, _ fields: Fields = [], body: String = "") -> CheckAnswer {
    var answer = CheckAnswer(code: 7)
    guard status != nil || !fields.isEmpty || !body.isEmpty else { return answer }
    answer.denied = { message in
      if let status { message.write(1) { $0.write(1, status) } }
      for field in fields { message.write(2) { write(field, to: &$0) } }
      message.write(3, body)
    }
    return answer
  }

  private static func write(_ field: Fields.Element, to option: inout ProtobufWriter) {
    option.write(1) { header in
      header.write(1, field.name)
      header.write(2, field.value)
    }
    if let append = field.append { option.write(2) { $0.write(1, append ? 1 : 0) } }
  }

  init(code: UInt64 = 0, allowed: (@Sendable (inout ProtobufWriter) -> Void)? = nil) {
    self.code = code
    self.allowed = allowed
  }

  var bytes: [UInt8] {
    var message = ProtobufWriter()
    message.write(1) { $0.write(1, code) }
    if let denied { message.write(2, denied) }
    if let allowed { message.write(3, allowed) }
    return message.bytes
  }
}

/// What an authorizer was asked, as far as tests look at it.
struct AskedCheck: Sendable {
  var headers: [String: String] = [:]
  var path = ""
  var body = ""
  var hasRequest = false
  var source = ""
  var destination = ""
  var sourcePrincipal = ""
  var destinationPrincipal = ""

  init(_ message: [UInt8]) {
    var attributes = Self.fields(message[...]).first { $0.number == 1 }?.message ?? ProtobufReader([])
    while let field = try? attributes.next() {
      switch field.number {
      case 1: (source, sourcePrincipal) = Self.peer(field)
      case 2: (destination, destinationPrincipal) = Self.peer(field)
      case 4:
        hasRequest = true
        guard let http = Self.fields(field.bytes ?? []).first(where: { $0.number == 2 }) else { continue }
        for part in Self.fields(http.bytes ?? []) {
          switch part.number {
          case 3:
            let entry = Self.fields(part.bytes ?? []).map { Self.text($0) }
            headers[entry[0]] = entry.count > 1 ? entry[1] : ""
          case 4: path = Self.text(part)
          case 11, 12: body = Self.text(part)
          default: break
          }
        }
      default: break
      }
    }
  }

  private static func fields(_ bytes: ArraySlice<UInt8>) -> [ProtobufReader.Field] {
    var reader = ProtobufReader(bytes)
    var all: [ProtobufReader.Field] = []
    while let field = try? reader.next() { all.append(field) }
    return all
  }

  private static func text(_ field: ProtobufReader.Field) -> String { String(decoding: field.bytes ?? [], as: UTF8.self) }

  private static func peer(_ field: ProtobufReader.Field) -> (address: String, principal: String) {
    let parts = fields(field.bytes ?? [])
    let socket = parts.first { $0.number == 1 }.flatMap { fields($0.bytes ?? []).first }
    let address = socket.flatMap { fields($0.bytes ?? []).first { $0.number == 2 } }.map(text) ?? ""
    return (address, parts.first { $0.number == 4 }.map(text) ?? "")
  }
}

extension Origin {
  /// An authorizer that speaks gRPC. Nil lets a call wait for ever.
  static func authorizer(_ decide: @escaping @Sendable (AskedCheck) -> CheckAnswer?) -> Origin {
    .http2 { peer, id in
      guard HTTP2Peer.line(peer.messages[id]).hasPrefix("POST /envoy.service.auth.v3.Authorization/Check ") else {
        return peer.respond(id, headers: ["content-type": "application/grpc", "grpc-status": "12"])
      }
      guard let answer = decide(AskedCheck(Array((peer.messages[id]?.body ?? []).dropFirst(5)))) else { return }
      peer.respond(
        id, headers: ["content-type": "application/grpc"], body: GRPCMessages.framed(answer.bytes),
        trailers: ["grpc-status": "0"])
    }
  }
}
