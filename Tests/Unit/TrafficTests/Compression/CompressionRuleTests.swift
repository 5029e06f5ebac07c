import HTTPCodec
import SnapshotModel
import Testing
import Traffic

@Suite("Negotiation of compression") struct CompressionRuleTests {
  private static let offered = [Compressor(.gzip()), Compressor(.brotli())]

  private static func head(_ status: Int = 200, _ fields: String) throws -> ResponseHead {
    var (head, parser) = (ResponseHead(), ResponseParser())
    let bytes = Array("HTTP/1.1 \(status) X\r\n\(fields)\r\n\r\n".utf8)
    _ = try parser.parse(bytes.span, from: 0, answering: .get, into: &head)
    return head
  }

  @Test(arguments: [
    ("gzip, br", "gzip"), ("br, gzip", "br"), ("GZIP;q=0.5, br ; Q=0.6", "br"), ("*", "gzip"), ("gzip;q=0, *", "br"),
    ("gzip;q=0", ""), ("*;q=0", ""), ("", ""), ("deflate, zstd", ""), ("identity, gzip;q=0.5", ""), ("gzip;q=2", ""),
  ])
  func `the client's weights and order choose the coding`(field: String, coding: String) {
    #expect(AcceptEncoding(Array(field.utf8)).choose(among: Self.offered)?.library.coding ?? "" == coding)
  }

  @Test func `choose_first decides only between equal weights`() {
    let offered = [Compressor(.gzip()), Compressor(.brotli(), isPreferred: true)]
    #expect(AcceptEncoding(Array("gzip, br".utf8)).choose(among: offered) == offered[1])
    #expect(AcceptEncoding(Array("gzip, br;q=0.9".utf8)).choose(among: offered) == offered[0])
  }

  @Test(arguments: [
    (204, "x: y"), (206, "content-type: text/html"), (200, "content-encoding: br"), (200, "content-type: image/png"),
    (200, "cache-control: public, No-Transform"), (200, "content-length: 29"), (416, "content-range: bytes */9"),
  ])
  func `some responses stay as they are`(status: Int, fields: String) throws {
    #expect(CompressibleResponse.compressors(for: try Self.head(status, fields), among: Self.offered).isEmpty)
  }

  @Test(arguments: ["text/event-stream", "application/grpc"])
  func `streams of messages are not compressed even where their type is listed`(type: String) throws {
    var compressor = Compressor(.gzip())
    compressor.contentTypes = [type]
    #expect(CompressibleResponse.compressors(for: try Self.head(200, "content-type: \(type)"), among: [compressor]).isEmpty)
  }

  @Test func `the head describes the compressed body`() throws {
    var head = try Self.head(
      200, "Content-Type: Text/HTML; charset=utf-8\r\ncontent-length: 30\r\netag: \"a\"\r\nvary: origin\r\naccept-ranges: bytes"
    )
    #expect(CompressibleResponse.compressors(for: head, among: Self.offered) == Self.offered)
    for _ in 0..<2 { CompressibleResponse.addVary(to: &head.headers) }
    CompressibleResponse.announce("br", in: &head)
    var written: [UInt8] = []
    head.headers.write(into: &written)
    #expect(
      String(decoding: written, as: UTF8.self)
        == "Content-Type: Text/HTML; charset=utf-8\r\nvary: origin, Accept-Encoding\r\ncontent-encoding: br\r\netag: W/\"a\"\r\n\r\n"
    )
    #expect(head.framing == .chunked)
  }
}
