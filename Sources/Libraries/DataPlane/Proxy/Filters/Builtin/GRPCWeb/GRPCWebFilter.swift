import HTTPCodec
import Primitives
import SnapshotModel

/// Translates a browser's gRPC-Web call to gRPC and back (gRPC-Web, "Protocol differences"). Browsers see no trailers, so these come as
/// a last frame of the body, and the text variant is base64 in both directions.
final class GRPCWebFilter: BuiltinFilter {
  private static let binary = Array("application/grpc-web".utf8)
  private static let text = Array("application/grpc-web-text".utf8)

  private let isText: Bool
  /// The message format at the end of the content type, such as `+proto`; empty if the client names none.
  private let suffix: [UInt8]
  /// Leftover base64 characters that do not yet form a group of four.
  private var digits: [UInt8] = []

  /// Applies where the destination's port or the gateway's (Istio, `GRPC-WEB`) declares gRPC-Web, or a patch asks for it.
  @inline(__always) static func select(for head: inout RequestHead, on route: SelectedRoute) -> GRPCWebFilter? {
    guard head.method == .post,
      route.portProtocol == .grpcWeb || route.listener({ $0.translatesGRPCWeb }) == true || route.insertsGRPCWeb,
      let type = head.headers.value(.contentType), let filter = GRPCWebFilter(contentType: head.headers.copy(type))
    else { return nil }
    head.headers.set(Names.contentType, Names.grpc + filter.suffix)
    head.headers.set(Names.te, Names.trailers)
    head.forgetLength()
    return filter
  }

  private init?(contentType: [UInt8]) {
    let type = contentType.prefix { $0 != UInt8(ascii: ";") }.map(ASCII.lowercased)
    isText = type.starts(with: Self.text)
    let base = isText ? Self.text : Self.binary
    guard type.starts(with: base) else { return nil }
    suffix = Array(type.dropFirst(base.count))
    guard suffix.isEmpty || suffix.first == UInt8(ascii: "+") else { return nil }
  }

  /// Decodes the text variant, which may be several concatenated, padded base64 chunks in either alphabet.
  func decode(_ body: inout [UInt8], isLast: Bool) throws(MessageError) {
    guard isText else { return }
    digits += body.lazy.map { (digit: UInt8) -> UInt8 in
      switch digit {
      case UInt8(ascii: "-"): UInt8(ascii: "+")
      case UInt8(ascii: "_"): UInt8(ascii: "/")
      default: digit
      }
    }
    body.removeAll(keepingCapacity: true)
    let text = digits
    var start = 0
    // Decode up to each group of four that ends in padding, and finally up to the last complete group.
    for end in stride(from: 4, through: text.count, by: 4)
    where text[end - 1] == UInt8(ascii: "=") || end + 4 > text.count {
      guard let bytes = Base64.decode(text.span.extracting(start..<end)) else { throw MessageError(.malformedBase64) }
      body += bytes
      start = end
    }
    digits.removeFirst(start)
    if isLast, !digits.isEmpty { throw MessageError(.malformedBase64) }
  }

  func encode(_ head: inout ResponseHead) {
    let format: [UInt8] = suffix.isEmpty ? Array("+proto".utf8) : suffix
    head.headers.set(Names.contentType, (isText ? Self.text : Self.binary) + format)
    if case .length = head.framing { head.reframe(length: nil) }
  }

  func encode(_ body: inout [UInt8]) { if isText { body = Base64.encode(body.span) } }

  /// The trailers as the last frame of the body: a flag of 128, the length, and the fields as lines.
  func endResponse(trailers: inout HeaderBlock?) -> [UInt8] {
    guard let trailers = trailers.take() else { return [] }
    var lines: [UInt8] = []
    for field in trailers.fields where !field.isRemoved {
      lines += trailers.copy(field.name).map(ASCII.lowercased)
      lines += ": ".utf8
      lines += trailers.copy(field.value)
      lines += "\r\n".utf8
    }
    let count = UInt32(clamping: lines.count)
    var frame: [UInt8] = [0x80]
    for shift: UInt32 in [24, 16, 8, 0] { frame.append(UInt8(truncatingIfNeeded: count >> shift)) }
    frame += lines
    encode(&frame)
    return frame
  }
}
