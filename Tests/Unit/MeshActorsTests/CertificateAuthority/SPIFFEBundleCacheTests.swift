import Glibc
import HTTPClient
import Primitives
import Synchronization
import Testing

@testable import MeshActors

/// Servers of bundles, in the hands of a test.
private final class Stage: Sendable {
  private struct State {
    var answers: [HTTPURL: [UInt8]] = [:]
    var seen: [SPIFFEBundleCache.Authorities] = []
    var news: [Notice] = []
  }
  private let state = Mutex(State())
  private let (told, sink) = AsyncStream.makeStream(of: Void.self)

  var news: [Notice] { state.withLock { $0.news } }
  var seen: [SPIFFEBundleCache.Authorities] { state.withLock { $0.seen } }

  func answer(_ url: HTTPURL, _ document: [UInt8]) { state.withLock { $0.answers[url] = document } }

  /// Returns when the node's people have been told so much.
  func news(_ count: Int) async {
    for await _ in told where news.count >= count { return }
  }

  func keeper(in directory: String) -> SPIFFEBundleCache {
    SPIFFEBundleCache(
      fetch: { url, _, _ throws(HTTPClientError) in
        guard let answer = self.state.withLock({ $0.answers[url] }) else { throw HTTPClientError(url, "nothing there") }
        return answer
      }, directory: directory, seed: 1, unixSeconds: { Int64(time(nil)) },
      tell: { news in
        self.state.withLock { $0.news.append(news) }
        self.sink.yield()
      }, changed: { holdings in self.state.withLock { $0.seen.append(holdings.authorities) } })
  }
}

@Suite struct SPIFFEBundleCacheTests {
  private let directory = "/tmp/mesh-bundles-\(getpid())-\(UInt64.random(in: .min ... .max))"

  private var files: [String] {
    guard let listing = opendir(directory) else { return [] }
    defer { closedir(listing) }
    var names: [String] = []
    while let entry = readdir(listing) {
      let name = withUnsafeBytes(of: entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
      if !name.hasPrefix(".") { names.append("\(directory)/\(name)") }
    }
    return names
  }

  private func remove() {
    for file in files { unlink(file) }
    rmdir(directory)
  }

  private func url(_ name: String) throws -> HTTPURL { try HTTPURL(parsing: "https://\(name).example/") }

  @Test func `a bundle's authorities are told, and those who have none`() async throws {
    defer { remove() }
    let (stage, a, urlA, urlB) = (Stage(), try TestSigner(), try url("a"), try url("b"))
    stage.answer(urlA, TestSigner.bundle([a], sequence: 7))
    let keeper = stage.keeper(in: directory)
    await keeper.want([urlA, urlB])
    await stage.news(2)
    #expect(
      Set(stage.news) == [
        .good("the SPIFFE bundle of https://a.example/ has 1 authority, sequence 7"),
        .bad("the SPIFFE bundle of https://b.example/ cannot be fetched, nobody is trusted for it: b.example: nothing there"),
      ])
    #expect(await keeper.statuses.map(\.trouble) == [nil, "b.example: nothing there"])
    await keeper.close()
  }

  /// JWT keys, the sequence and the hint may change every minute; trust does not.
  @Test func `only other authorities are news`() throws {
    let (a, b) = (try TestSigner(), try TestSigner())
    let kind = SPIFFEBundleCache.kind
    let first = try kind.parse(TestSigner.bundle([a], sequence: 1, hint: 600))
    #expect(kind.hint(first) == .seconds(600))
    #expect(!kind.differs(first, try kind.parse(TestSigner.bundle([a], sequence: 2))))
    #expect(kind.differs(first, try kind.parse(TestSigner.bundle([a, b]))))
    #expect(throws: SPIFFEBundleError.self) { try kind.parse(Array("<html>".utf8)) }
  }

  @Test func `a bundle outlives the node, and goes with its URL`() async throws {
    defer { remove() }
    let (a, b, first) = (try TestSigner(), try TestSigner(), Stage())
    let (urlA, urlB) = (try url("a"), try url("b"))
    first.answer(urlA, TestSigner.bundle([a]))
    first.answer(urlB, TestSigner.bundle([b]))
    var keeper = first.keeper(in: directory)
    await keeper.want([urlA, urlB])
    await first.news(2)
    // What is told is kept in the same step.
    _ = await keeper.statuses
    await keeper.close()
    #expect(files.count == 2)
    for file in files { utimes(file, [timeval(tv_sec: 77, tv_usec: 0), timeval(tv_sec: 77, tv_usec: 0)]) }

    let second = Stage()
    keeper = second.keeper(in: directory)
    await keeper.want([urlA, urlB])
    #expect(second.seen.first == [urlA: [a.certificate], urlB: [b.certificate]], "before the first question is answered")
    #expect(await keeper.statuses.map(\.fetchedAtUnixSeconds) == [77, 77])
    await second.news(2)
    #expect(await keeper.statuses.allSatisfy { $0.content != nil && $0.trouble != nil }, "the last good ones hold")
    await keeper.want([urlB])
    #expect(second.seen.last == [urlB: [b.certificate]] && files.count == 1)
    await keeper.want([urlA, urlB])
    #expect(second.seen.last == [urlB: [b.certificate]], "nothing is left of it")
    await keeper.close()

    let third = Stage()
    keeper = third.keeper(in: directory)
    await keeper.want([])
    #expect(files.isEmpty, "what left while the node was down")
    await keeper.close()
  }

  @Test func `a damaged file is told of and not used`() async throws {
    defer { remove() }
    let (signer, first, url) = (try TestSigner(), Stage(), try url("a"))
    first.answer(url, TestSigner.bundle([signer]))
    var keeper = first.keeper(in: directory)
    await keeper.want([url])
    await first.news(1)
    _ = await keeper.statuses
    await keeper.close()
    let file = try #require(files.first)
    for damage in [100, 2 << 20] {
      #expect(truncate(file, damage) == 0)
      let second = Stage()
      keeper = second.keeper(in: directory)
      await keeper.want([url])
      #expect(second.seen.isEmpty)
      let told = "\(second.news.first, default: "nothing")"
      #expect(told.contains("the SPIFFE bundle that was kept of https://a.example/ is not used: "))
      await keeper.close()
    }
  }
}
