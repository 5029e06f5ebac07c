import Glibc
import HTTPClient
import JOSE
import Primitives
import SnapshotModel
import Synchronization
import Testing

@testable import MeshActors
@testable import Networking

/// Key sets from a server in this process.
@Suite struct JWKSCacheTests {
  private let directory = "/tmp/mesh-key-sets-\(getpid())-\(UInt64.random(in: .min ... .max))"

  /// A provider with one key, whose paths other than the two it needs are redirects to them.
  private static func provider() throws -> PlainServer {
    let own = Mutex("")
    let server = try PlainServer { request in
      let place = own.withLock { $0 }
      func document(_ text: String) -> [UInt8] {
        Array("HTTP/1.1 200 OK\r\ncontent-length: \(text.utf8.count)\r\n\r\n\(text)".utf8)
      }
      return switch request.dropFirst(4).prefix(while: { $0 != " " }) {
      case "/.well-known/openid-configuration": document(#"{"issuer": "\#(place)", "jwks_uri": "\#(place)/keys"}"#)
      case "/keys":
        document(
          #"{"keys": [{"kid": "one", "kty": "OKP", "crv": "Ed25519", "x": "126pp2cAtYf8NjFqtmGx1WjOpKj564uCHSHy24skxlQ"}]}"#)
      default: Array("HTTP/1.1 302 Found\r\nlocation: /keys\r\ncontent-length: 0\r\n\r\n".utf8)
      }
    }
    own.withLock { $0 = "http://\(server.address)" }
    return server
  }

  /// What is told of sources until each has been told of, and the ids of the keys that were handed on last.
  private func told(
    of sources: [TokenRule.KeySource], allowing hosts: Set<String> = ["127.0.0.1"]
  ) async throws -> (news: Set<Notice>, ids: [TokenRule.KeySource: [String?]]) {
    let loop = try EventLoop(name: "client")
    try loop.start()
    defer { loop.stop() }
    let (news, sink) = AsyncStream.makeStream(of: Notice.self)
    let holdings = Mutex(JWKSCache.Holdings())
    let keeper = JWKSCache(
      client: HTTPClient(loop: loop) { _, answer in answer([]) }, allowlist: EgressAllowlist(), allowedHosts: hosts,
      directory: directory, seed: 1,
      unixSeconds: { Int64(time(nil)) }, tell: { sink.yield($0) },
      changed: { new in holdings.withLock { if new.version > $0.version { $0 = new } } })
    await keeper.want(sources.map { TokenRule(issuer: "a", keys: $0, fetchTime: .seconds(30)) })
    var all: Set<Notice> = []
    for await item in news where all.insert(item).inserted && all.count == sources.count { break }
    await keeper.close()
    return (all, holdings.withLock { $0.sets.mapValues { $0.keys.map(\.id) } })
  }

  private func remove() {
    DocumentFiles(in: directory, bytesMax: 0).keepOnly([DocumentSource]())
    rmdir(directory)
  }

  @Test func `keys are fetched by URL and by issuer, and outlive node and provider`() async throws {
    defer { remove() }
    let server = try Self.provider()
    let place = "http://\(server.address)"
    let sources = [TokenRule.KeySource.url("\(place)/keys"), .discovery(issuer: place)]
    let first = try await told(of: sources)
    #expect(first.news == [.good("the key set of \(place)/keys has 1 key"), .good("the key set of \(place) has 1 key")])
    server.stop()
    let later = try await told(of: sources, allowing: [])
    #expect(later.ids == [sources[0]: ["one"], sources[1]: ["one"]])
    for item in later.news { #expect("\(item)".contains("cannot be fetched, the last good one holds")) }
  }

  @Test func `settling waits for discovery and keys, and for no second attempt`() async throws {
    defer { remove() }
    let server = try Self.provider()
    let loop = try EventLoop(name: "client")
    try loop.start()
    defer { loop.stop() }
    let holdings = Mutex(JWKSCache.Holdings())
    let cache = JWKSCache(
      client: HTTPClient(loop: loop) { _, answer in answer([]) }, allowlist: EgressAllowlist(), allowedHosts: ["127.0.0.1"],
      directory: directory, seed: 1,
      unixSeconds: { Int64(time(nil)) }, tell: { _ in },
      changed: { new in holdings.withLock { if new.version > $0.version { $0 = new } } })
    let issuer = TokenRule.KeySource.discovery(issuer: "http://\(server.address)")
    let sources = [issuer, .url("http://\(server.address)/redirected")]
    await cache.want(sources.map { TokenRule(issuer: "a", keys: $0, fetchTime: .seconds(30)) })
    #expect(await cache.settle())
    #expect(holdings.withLock { Array($0.sets.keys) } == [issuer])
    await cache.close()
    server.stop()
  }

  /// The server is this test's own; nothing reaches it.
  @Test func `nothing inside is asked, unless its host is allowed`() async throws {
    let server = try Self.provider()
    defer { server.stop() }
    let (news, ids) = try await told(of: [.url("http://\(server.address)/keys")], allowing: ["other"])
    #expect("\(news)".contains("tokens that need it are refused") && "\(news)".contains("127.0.0.1 is a loopback address"))
    #expect(ids.isEmpty && server.heard.isEmpty)
  }

  @Test func `redirects are not followed`() async throws {
    let server = try Self.provider()
    defer { server.stop() }
    let (news, _) = try await told(of: [.url("http://\(server.address)/moved")])
    #expect("\(news)".contains("answered with 302") && server.heard.count == 1)
  }
}
