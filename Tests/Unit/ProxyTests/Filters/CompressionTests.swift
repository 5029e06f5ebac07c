import HTTPCodec
import SnapshotModel
import Testing
import Traffic
import WebAssembly

@testable import Proxy

@Suite("Compression", .serialized) struct CompressionTests {
  private typealias Mesh = PatchedMesh
  private static let page = (0..<30_000).map { "line \($0)\n" }.joined()

  private static func compressor(_ library: String = "Gzip", context: String = "GATEWAY") -> String {
    let own = "typed_config: {\(Mesh.type("compression.\(library.lowercased()).compressor.v3.\(library)"))}"
    return Mesh.patch(
      "HTTP_FILTER", "INSERT_FIRST", "context: \(context)",
      "name: \(library), typed_config: {\(Mesh.type("filters.http.compressor.v3.Compressor")), compressor_library: {\(own)}}")
  }

  @Test(arguments: ["GATEWAY", "SIDECAR_INBOUND", "ANY"], Mesh.hosts)
  func `a response is compressed once, for HTTP/1 and HTTP/2`(context: String, host: String) async throws {
    let (first, second, plain) = try await Mesh.run(Mesh.filter(Self.compressor(context: context)), .text(Self.page)) { mesh in
      let request = Mesh.get(host, "/", "accept-encoding: gzip")
      let second = HTTP2Peer.client(port: mesh.gateways[80] ?? 0).request(request).body
      return (mesh.response(to: request), second, mesh.response(to: Mesh.get(host, "/", "accept-encoding: gzip;q=0")))
    }
    for packed in [first?.body ?? [], second] {
      #expect(try Zlib.system?.inflate(packed, .gzip, limit: 1 << 20) == Array(Self.page.utf8))
    }
    #expect([first, plain].map { $0?.header("content-encoding") } == ["gzip", nil])
    #expect([first, plain].map { $0?.header("vary") } == ["Accept-Encoding", "Accept-Encoding"])
  }

  @Test func `several filters offer their codings, and a route switches one off`() async throws {
    let off = Mesh.patch(
      "HTTP_ROUTE", "MERGE", "routeConfiguration: {vhost: {route: {name: own}}}",
      "typed_per_filter_config: {Brotli: {\(Mesh.type("filters.http.compressor.v3.CompressorPerRoute")), disabled: true}}")
    let filter = Mesh.filter(Self.compressor("Brotli"), Self.compressor("Zstd"), off)
    let responses = try await Mesh.run(filter, .text(Self.page)) { mesh in
      ["/", "/own"].map { mesh.response(to: Mesh.get("near", $0, "accept-encoding: br, zstd")) }
    }
    #expect(responses.map { $0?.header("content-encoding") } == ["br", "zstd"])
    #expect(responses.allSatisfy { (1..<Self.page.utf8.count / 3).contains($0?.body.count ?? 0) })
  }

  @Test func `a part arrives before the next is sent, and a cut response never looks whole`() async throws {
    let origin = Origin { origin, wire in
      _ = wire.receive(until: "\r\n\r\n")
      wire.send("HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: 99\r\n\r\nfirst part")
      origin.awaitPermission()
    }
    let (beginning, rest) = try await Mesh.run(Mesh.filter(Self.compressor()), origin) { mesh in
      let wire = Wire.connect(port: mesh.gateways[80] ?? 0)
      wire.send(Mesh.get("near", "/", "accept-encoding: gzip"))
      // A flush of zlib ends so, and then the chunk.
      let flushed: [UInt8] = [0, 0, 0xFF, 0xFF, 0x0D, 0x0A]
      var bytes: [UInt8] = []
      while !bytes.contains(flushed), case let more = wire.receive(), !more.isEmpty { bytes += more }
      origin.permit()
      return (bytes.contains(flushed), wire.receiveAll())
    }
    #expect(beginning && rest.isEmpty)
  }

  @Test func `responses go out as they are while the encoders' memory is used up`() {
    let budget = ByteBudget(CompressionLimits.encoderBytes)
    func begin() -> CompressionFilter? {
      var head = ResponseHead()
      var counts = ResponseCounts()
      head.begin(status: 200, framing: .chunked)
      return CompressionFilter(
        for: &head, among: [Compressor(.zstd())], accepted: AcceptEncoding(Array("zstd".utf8)), answering: .get, budget: budget,
        counts: &counts)
    }
    let running = (0..<40).compactMap { _ in begin() }
    #expect(running.count == 32)
    running.first?.close()
    #expect(begin() != nil)
    withExtendedLifetime(running) {}
  }
}
