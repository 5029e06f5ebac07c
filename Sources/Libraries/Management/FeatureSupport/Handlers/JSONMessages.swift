import AdminProtocol
import FoundationEssentials
import HTTPCodec
import HTTPServer
import Primitives

private func encoded(_ value: some Encodable) throws -> [UInt8] {
  let encoder = JSONEncoder()
  encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
  return Array(try encoder.encode(value))
}

extension HTTPRequest {
  /// The most JSON values in a message, at about 50 bytes each when decoded. A list of all storable objects has fewer.
  private static let valuesMax: Int = 1 << 18

  /// Estimates the number of JSON values by counting commas and lists outside strings.
  private var valueCount: Int {
    var count = 0
    var isInText = false
    var isEscaped = false
    for byte in body {
      if byte == UInt8(ascii: "\""), !isEscaped { isInText.toggle() }
      isEscaped = byte == UInt8(ascii: "\\") && !isEscaped
      if !isInText, byte == UInt8(ascii: ",") || byte == UInt8(ascii: "[") { count += 1 }
    }
    return count
  }

  package func decodedJSON<Body: Decodable>() throws -> Body {
    guard body.count <= Self.valuesMax || valueCount <= Self.valuesMax else {
      throw AdminFailure.invalid("the body of \(method) \(path) has more than \(Self.valuesMax) values; send it in parts")
    }
    do { return try JSONDecoder().decode(Body.self, from: Data(body)) } catch {
      throw AdminFailure.invalid("the body of \(method) \(path) cannot be read: \(error)")
    }
  }
}

extension HTTPResponse {
  public init(json value: some Encodable) throws {
    self.init(status: 200, headers: [HTTPField("content-type", "application/json")], body: try encoded(value) + [ASCII.newline])
  }
}

extension HTTPExchange {
  /// Opens a stream and runs `body`, which is cancelled when the client leaves.
  package func stream(_ body: @escaping @Sendable () async -> Void) {
    let (opened, open) = AsyncStream.makeStream(of: Void.self)
    let sender = Task {
      // Wait until the response headers are sent before writing any lines.
      for await _ in opened {}
      await body()
      end()
    }
    openStream { sender.cancel() }
    open.finish()
  }

  package func send(json value: some Encodable) {
    if let line = try? encoded(value) { send(line) }
  }
}
