import Primitives
import Protobuf
import SnapshotModel
import Testing

@testable import MeshActors
@testable import ModuleControl
@testable import Proxy

/// The parsers for the bytes of plug-ins, processors and registries.
@Suite struct FilterParserTests {
  private static func bytes(upTo count: Int, _ random: inout SeededGenerator) -> [UInt8] {
    (0..<random.index(below: count)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
  }

  /// With one byte changed, and half of them cut.
  private static func damaged(_ whole: [UInt8], count: Int, _ random: inout SeededGenerator) -> [[UInt8]] {
    (0..<count).map { round in
      var bytes = whole
      bytes[random.index(below: whole.count)] = UInt8(truncatingIfNeeded: random.next())
      return round.isMultiple(of: 2) ? bytes : Array(bytes.prefix(random.index(below: whole.count)))
    }
  }

  @Test func `pairs are read as they were written, and damaged ones never yield more than they hold`() throws {
    var random = SeededGenerator(seed: 1)
    for count in 0..<20 {
      let pairs: [HeaderPair] = (0..<count).map { _ in (Self.bytes(upTo: 9, &random), Self.bytes(upTo: 9, &random)) }
      let encoded = WasmPairs.encode(pairs)
      #expect(try WasmPairs.decode(encoded).map { [$0.name, $0.value] } == pairs.map { [$0.name, $0.value] })
      for bytes in Self.damaged(encoded, count: 100, &random) {
        if let read = try? WasmPairs.decode(bytes), !read.isEmpty { #expect(WasmPairs.encode(read).count <= bytes.count) }
      }
    }
  }

  @Test func `no answer of a processor splits or frames a message`() throws {
    var writer = ProtobufWriter()
    // request_headers.response.header_mutation
    let starts = [1, 1, 2].map { writer.open($0) }
    for name in ["x-added", "content-length", "transfer-encoding"] {
      writer.write(1) { $0.write(1, key: Array(name.utf8), value: Array("12345678".utf8)) }
    }
    for start in starts.reversed() { writer.close(start) }
    func headers(after bytes: [UInt8]) throws -> [HeaderPair] {
      let map = HeaderMap()
      _ = try ProcessingResponse(bytes).headers.apply(to: map, by: ExternalProcessor(cluster: ""))
      return map.pairs
    }
    #expect(try headers(after: writer.bytes).map(\.name) == [Array("x-added".utf8)])
    var random = SeededGenerator(seed: 2)
    for bytes in Self.damaged(writer.bytes, count: 4_000, &random) {
      let pairs = (try? headers(after: bytes)) ?? []
      #expect(pairs.first(named: "content-length") == nil && pairs.first(named: "transfer-encoding") == nil)
      #expect(Set(pairs.flatMap { $0.name + $0.value }).isDisjoint(with: "\r\n\0".utf8))
    }
  }

  @Test func `an archive yields a module or an error`() throws {
    let module = Array("\0asm\u{1}\0\0\0".utf8)
    var tar = [UInt8](repeating: 0, count: 512) + module
    tar.replaceSubrange(0..<11, with: "plugin.wasm".utf8)
    tar.replaceSubrange(124..<135, with: "00000000010".utf8)
    let gzip = try #require(Base64.decode("H4sIAAAAAAACA2NILM5lZGBgAADOM0scCAAAAA=="))
    var random = SeededGenerator(seed: 3)
    for whole in [tar, gzip] {
      #expect(try ModuleArchive.unpack(whole) == module)
      for bytes in Self.damaged(whole, count: 2_000, &random) {
        if let found = try? ModuleArchive.unpack(bytes) { #expect(found.starts(with: module.prefix(4))) }
      }
    }
  }

  @Test(arguments: [
    ("auth", "registry-1.docker.io library/auth latest"), ("docker.io/shop/auth:1", "registry-1.docker.io shop/auth 1"),
    ("registry.test:5000/a/b", "registry.test:5000 a/b latest"), ("registry.test/a:1@sha256:ab", "registry.test a sha256:ab"),
    ("", ""), ("@", ""), ("registry.test/a?b", ""), ("registry.test/:", ""),
  ])
  func `image names get Docker's defaults`(text: String, expected: String) {
    let found = (try? ImageReference(text)).map { "\($0.registry) \($0.repository) \($0.version)" } ?? ""
    #expect(found == expected)
  }

  @Test(arguments: [
    ("registry.test/shop/auth", "shop"), ("registry.test/shop/inner/auth", "inner"), ("registry.test/shopping/auth", nil),
    ("registry.test/auth", nil), ("other.test/shop/auth", nil), ("shop/auth", "hub"),
  ])
  func `an entry of a pull Secret is sent only for the images below its path`(image: String, expected: String?) throws {
    let entries = [
      "registry.test/shop": "shop", "https://registry.test/shop/inner/": "inner", "https://index.docker.io/v1/": "hub",
    ]
    let text = entries.map { #""\#($0.key)": {"registrytoken": "\#($0.value)"}"# }.joined(separator: ", ")
    let login = RegistryLogin(Array(#"{"auths": {\#(text)}}"#.utf8), for: try ImageReference(image))
    #expect(login.registryToken == expected)
  }
}
