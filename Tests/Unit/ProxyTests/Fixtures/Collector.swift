import HTTPCodec
import Primitives
import Protobuf
import Synchronization

/// A receiver of telemetry in the mesh, which keeps what it is sent.
final class Collector: Sendable {
  struct Span: Sendable {
    var trace = ""
    var id = ""
    var parent = ""
    var name = ""
    /// `SERVER` or `CLIENT`
    var kind = ""
    var tags: [String: String] = [:]
    var hasFailed = false
    var service = ""
  }

  private let kept: Shared
  let origin: Origin
  private final class Shared: Sendable {
    let messages = Mutex<[(path: String, bytes: [UInt8])]>([])
  }

  var messages: [(path: String, bytes: [UInt8])] { kept.messages.withLock { $0 } }

  /// OpenTelemetry's over gRPC.
  ///
  /// - Parameter status: of its answers.
  init(status: Int = 0) {
    let kept = Shared()
    self.kept = kept
    origin = .http2 { peer, id in
      let message = peer.messages[id]
      let path = HTTP2Peer.line(message).split(separator: " ").dropFirst().first.map(String.init) ?? ""
      kept.messages.withLock { $0.append((path, Array((message?.body ?? []).dropFirst(5)))) }
      peer.respond(
        id, headers: ["content-type": "application/grpc"], body: status == 0 ? GRPCMessages.framed([]) : [],
        trailers: ["grpc-status": "\(status)"])
    }
  }

  /// Over HTTP.
  init(http: Void) {
    let kept = Shared()
    self.kept = kept
    origin = .serving { request in
      kept.messages.withLock { $0.append((request.path, request.body)) }
      return HTTPResponse(status: 202)
    }
  }

  var spans: [Span] {
    messages.filter { $0.path.hasSuffix("/Export") || $0.path.hasSuffix("/traces") }.flatMap { Self.spans($0.bytes) }
  }

  private static func spans(_ request: [UInt8]) -> [Span] {
    fields(request[...], 1).flatMap { group in
      let resource = fields(group, 1).flatMap { fields($0, 1) }.map(attribute)
      return fields(group, 2).flatMap { fields($0, 2) }.map { bytes in
        var span = span(bytes)
        span.service = resource.first { $0.name == "service.name" }?.value ?? ""
        return span
      }
    }
  }

  private static func span(_ bytes: ArraySlice<UInt8>) -> Span {
    var span = Span()
    var reader = ProtobufReader(bytes)
    while let field = try? reader.next() {
      let value = field.bytes ?? []
      switch field.number {
      case 1: span.trace = hexString(value)
      case 2: span.id = hexString(value)
      case 4: span.parent = hexString(value)
      case 5: span.name = String(decoding: value, as: UTF8.self)
      case 6: span.kind = field.unsigned == 2 ? "SERVER" : "CLIENT"
      case 9: span.tags[attribute(value).name] = attribute(value).value
      case 15: span.hasFailed = true
      default: break
      }
    }
    return span
  }

  static func attribute(_ bytes: ArraySlice<UInt8>) -> (name: String, value: String) {
    let value = fields(bytes, 2).first.flatMap { fields($0, 1).first } ?? []
    return (String(decoding: fields(bytes, 1).first ?? [], as: UTF8.self), String(decoding: value, as: UTF8.self))
  }

  static func fields(_ bytes: ArraySlice<UInt8>, _ number: Int) -> [ArraySlice<UInt8>] {
    var reader = ProtobufReader(bytes)
    var all: [ArraySlice<UInt8>] = []
    while let field = try? reader.next() { if field.number == number, let bytes = field.bytes { all.append(bytes) } }
    return all
  }
}
