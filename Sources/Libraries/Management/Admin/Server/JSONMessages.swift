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
  func decodedJSON<Body: Decodable>() throws -> Body {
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
  func stream(_ body: @escaping @Sendable () async -> Void) {
    let (opened, open) = AsyncStream.makeStream(of: Void.self)
    let sender = Task {
      // Lines follow the head of the response.
      for await _ in opened {}
      await body()
      end()
    }
    openStream { sender.cancel() }
    open.finish()
  }

  func send(json value: some Encodable) {
    if let line = try? encoded(value) { send(line) }
  }
}
