import HTTPClient
import Primitives
import TestSupport
import Testing

@testable import MeshActors

/// When documents are asked for, and what is kept of them, without a clock, a disk or a server.
@Suite struct DocumentCacheTests {
  private typealias Cache = DocumentCache<String>

  /// Documents are their own text; those in `<` are none.
  private static let kind = DocumentKind<String>(
    name: "text", consequence: "nothing is said",
    parse: { bytes in
      guard bytes.first != 0x3C else { throw NameError("a page") }
      return String(decoding: bytes, as: UTF8.self)
    }, summary: { "\($0.utf8.count) bytes" }, interval: .seconds(1_000), secondsMax: 10_000)

  /// A cache with its time, and what it asked for.
  private struct Stage {
    var cache = Cache(DocumentCacheTests.kind, seed: 7)
    var seconds = 0.0
    var asked: [Cache.Attempt] = []
    var told: [Notice] = []
    var changes = 0

    var moment: Cache.Moment {
      // Up, so that what is due after a pause is due then.
      Cache.Moment(
        now: Instant(nanoseconds: UInt64((seconds * 1e9 + 0.5).rounded(.up))), unixSeconds: 1_000_000 + Int64(seconds))
    }

    mutating func note(_ actions: [Cache.Action]) {
      for action in actions {
        switch action {
        case .fetch(let attempt): asked.append(attempt)
        case .tell(let news): told.append(news)
        case .handOn: changes += 1
        case .keep: break
        }
      }
    }

    mutating func want(_ sources: [DocumentSource], _ conditions: [DocumentSource: FetchCondition] = [:]) {
      let wanted = Dictionary(uniqueKeysWithValues: sources.map { ($0, Duration.seconds(5)) })
      note(cache.want(wanted, kept: [:], conditions: conditions, at: moment))
    }

    /// Answers the oldest open question.
    mutating func answer(_ text: String?) {
      let attempt = asked.removeFirst()
      let answer: Result<[UInt8], HTTPClientError> =
        text.map { .success(Array($0.utf8)) } ?? .failure(HTTPClientError(attempt.url, "down"))
      note(cache.take(answer, of: attempt, at: moment))
    }

    /// Lets time pass until something is due; how long that was.
    mutating func wait() -> Double {
      guard let pause = cache.pause(at: moment)?.inSeconds else { return .infinity }
      seconds += pause
      note(cache.advance(to: moment))
      return pause
    }
  }

  private func source(_ name: String) throws -> DocumentSource { try DocumentSource(parsing: "https://\(name).example/") }

  @Test func `a document is fetched at once, and again before its time is over`() throws {
    var stage = Stage()
    let a = try source("a")
    stage.want([a])
    #expect(stage.asked.map(\.url) == [a.url] && stage.cache.pause(at: stage.moment) == nil, "nothing else is due")
    stage.answer("one")
    #expect(stage.cache.contents == [a: "one"] && stage.changes == 1)
    #expect((900...1_000).contains(stage.wait()) && stage.asked.count == 1)
    stage.answer("one")
    #expect(stage.changes == 1 && stage.told == [.good("the text of https://a.example/ has 3 bytes")])
    _ = stage.wait()
    stage.answer("three")
    #expect(stage.cache.contents == [a: "three"] && stage.changes == 2)
  }

  @Test func `an unused document is not fetched, and a failed one is fetched again when its way changes`() throws {
    var stage = Stage()
    let a = try source("a")
    stage.want([a], [a: .unused])
    #expect(stage.asked.isEmpty && stage.cache.pause(at: stage.moment) == nil)
    for version in 1...2 {
      stage.want([a], [a: .version(version)])
      try #require(stage.asked.count == 1)
      stage.answer(nil)
    }
    stage.want([a], [a: .unused])
    #expect(stage.asked.isEmpty && stage.cache.statuses.map(\.trouble) == [nil])
    stage.want([a], [a: .version(2)])
    stage.answer("one")
    for condition in [FetchCondition.version(3), .unused] { stage.want([a], [a: condition]) }
    #expect(stage.asked.isEmpty && stage.cache.contents == [a: "one"])
  }

  @Test func `failures are repeated later and later, told once, and leave the last good one`() throws {
    var stage = Stage()
    let a = try source("a")
    stage.want([a])
    stage.answer("one")
    _ = stage.wait()
    var pauses: [Double] = []
    for round in 0..<10 {
      stage.answer(round == 9 ? "<html>" : nil)
      pauses.append(stage.wait())
    }
    for (index, pause) in pauses.enumerated() {
      let longest = min(Double(1 << index), 60)
      #expect((longest / 2...longest).contains(pause), "\(pauses)")
    }
    #expect(stage.cache.contents == [a: "one"] && stage.changes == 1)
    let place = "the text of https://a.example/"
    #expect(
      stage.told.dropFirst() == [
        .bad("\(place) cannot be fetched, the last good one holds: a.example: down"),
        .bad("\(place) cannot be fetched, the last good one holds: a page"),
      ])
    #expect(stage.cache.statuses.first?.failures == 10)
    stage.answer("one")
    #expect(stage.told.last == .good("\(place) has 3 bytes") && stage.changes == 1)
  }

  @Test func `what nobody confirms is let go in the end`() throws {
    var stage = Stage()
    stage.want([try source("a")])
    stage.answer("one")
    while stage.seconds < 9_900 {
      _ = stage.wait()
      if !stage.asked.isEmpty { stage.answer(nil) }
    }
    #expect(stage.cache.contents.count == 1)
    while stage.seconds < 10_001 {
      _ = stage.wait()
      if !stage.asked.isEmpty { stage.answer(nil) }
    }
    #expect(stage.cache.contents.isEmpty && stage.changes == 2)
    #expect(stage.told.contains(.bad("the text of https://a.example/ is too old, nothing is said")))
  }

  @Test func `few are asked at a time, and all have their turn`() throws {
    var stage = Stage()
    stage.want(try (0..<100).map { try source("a\($0)") })
    for left in stride(from: 100, to: 0, by: -1) {
      #expect(stage.asked.count == min(left, FetchLimits.attemptsMax))
      stage.answer("one")
    }
    #expect(stage.asked.isEmpty && stage.cache.contents.count == 100)
  }

  @Test func `the silent servers of one namespace hold up no other document`() throws {
    var stage = Stage()
    let silent = try (0..<100).map { number -> DocumentSource in
      var own = try source("a\(number)")
      own.namespace = "shop"
      return own
    }
    stage.want(silent)
    stage.want(silent + [try source("z")])
    #expect(stage.asked.count == FetchLimits.attemptsMax + 1 && stage.asked.last?.source.namespace == nil)
    #expect(stage.cache.pause(at: stage.moment) == nil)
  }

  @Test func `whoever sees something newer has it asked for, but not often`() throws {
    var stage = Stage()
    let a = try source("a")
    stage.want([a])
    stage.note(stage.cache.refreshNow(a, at: stage.moment))
    #expect(stage.asked.count == 1, "it is being asked")
    stage.answer("one")
    for _ in 0..<1_000 { stage.note(stage.cache.refreshNow(a, at: stage.moment)) }
    #expect(stage.asked.isEmpty && stage.wait() == 60 && stage.asked.count == 1)
    stage.answer("two")
    stage.seconds += 100
    stage.note(stage.cache.refreshNow(a, at: stage.moment))
    #expect(stage.asked.count == 1)
    stage.note(stage.cache.refreshNow(try source("b"), at: stage.moment))
    #expect(stage.asked.count == 1, "nobody wants it")
  }

  @Test func `an answer for a source that has left, even if it came back, is none`() throws {
    var stage = Stage()
    let a = try source("a")
    stage.want([a])
    stage.want([])
    stage.want([a])
    #expect(stage.asked.count == 2 && !stage.cache.awaits(stage.asked[0].number) && stage.cache.awaits(stage.asked[1].number))
    stage.answer("old")
    #expect(stage.cache.contents.isEmpty)
    stage.answer("new")
    #expect(stage.cache.contents == [a: "new"])
  }

  // MARK: OpenID Connect Discovery

  @Test func `an issuer says where its keys are, each time`() throws {
    var stage = Stage()
    let issuer = try DocumentSource(issuer: "https://a.example/realm/")
    stage.want([issuer])
    #expect(stage.asked.map { "\($0.url)" } == ["https://a.example/realm/.well-known/openid-configuration"])
    stage.answer(#"{"issuer": "https://a.example/realm", "jwks_uri": "https://keys.example/a"}"#)
    #expect(stage.asked.map { "\($0.url)" } == ["https://keys.example/a"])
    stage.answer("one")
    #expect(stage.cache.contents == [issuer: "one"])
    _ = stage.wait()
    #expect(stage.asked.map { "\($0.url)" } == ["https://a.example/realm/.well-known/openid-configuration"])
  }

  @Test(arguments: [
    ("<html>", "not acceptable JSON"), ("{}", "not this issuer's"),
    (#"{"issuer": "https://b.example", "jwks_uri": "https://a.example/k"}"#, "not this issuer's"),
    (#"{"issuer": "https://a.example"}"#, "names no jwks_uri"),
    (#"{"issuer": "https://a.example", "jwks_uri": 1}"#, "names no jwks_uri"),
    (#"{"issuer": "https://a.example", "jwks_uri": "http://a.example/k"}"#, "not an https URL"),
    (#"{"issuer": "https://a.example", "jwks_uri": "file:///etc/passwd"}"#, "not an https URL"),
    (#"{"issuer": "https://a.example", "issuer": "https://a.example", "jwks_uri": "https://a.example/k"}"#, "JSON"),
  ])
  func `what describes another issuer, or badly, leads nowhere`(document: String, reason: String) throws {
    var stage = Stage()
    stage.want([try DocumentSource(issuer: "https://a.example")])
    stage.answer(document)
    #expect(stage.asked.isEmpty && stage.cache.statuses.first?.trouble?.contains(reason) == true)
    #expect(stage.wait() <= 1 && stage.asked.count == 1)
  }

  @Test func `what is no URL is no source`() {
    for issuer in ["testing@secure.istio.io", "", "https://a/?b", "https://a/#b"] {
      #expect(throws: NameError.self, "\(issuer)") { try DocumentSource(issuer: issuer) }
    }
    #expect(throws: NameError.self) { try DocumentSource(parsing: "/etc/keys.json") }
  }

  // MARK: All of it

  /// Any order of events keeps the bounds, and a document is lost only with its source or by its age.
  @Test(arguments: sampled(0..<50)) func `whatever happens, the rules hold`(seed: Int) throws {
    var generator = SeededGenerator(seed: UInt64(seed))
    let sources = try (0..<20).map { try source("a\($0)") }
    var stage = Stage()
    var confirmed: [DocumentSource: Double] = [:]
    for _ in 0..<500 {
      switch generator.below(10) {
      case 0:
        let wanted = sources.filter { _ in generator.chance(0.8) }
        stage.want(wanted)
        confirmed = confirmed.filter { wanted.contains($0.key) }
      case 1: stage.note(stage.cache.refreshNow(sources[generator.index(below: 20)], at: stage.moment))
      case 2...3:
        _ = stage.wait()
      default:
        guard !stage.asked.isEmpty else { continue }
        let attempt = stage.asked[0]
        let isWanted = stage.cache.awaits(attempt.number)
        let isGood = generator.chance(0.5)
        stage.answer(isGood ? "one" : nil)
        if isWanted, isGood { confirmed[attempt.source] = stage.seconds }
      }
      let open = stage.asked.filter { stage.cache.awaits($0.number) }
      #expect(open.count <= FetchLimits.attemptsMax && Set(open.map(\.source)).count == open.count)
      let young = confirmed.filter { stage.seconds - $0.value < 9_999 }.keys
      #expect(Set(young).isSubset(of: stage.cache.contents.keys))
      #expect(Set(stage.cache.contents.keys).isSubset(of: confirmed.keys))
    }
  }
}
