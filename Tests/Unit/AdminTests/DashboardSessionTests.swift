import Cluster
import Consensus
import FeatureSupport
import Glibc
import MeshObjects
import Primitives
import TestSupport
import Testing

@testable import Admin
@testable import Networking
@testable import Nodes

@Suite struct DashboardSessionTests {
  private var random = SystemRandomNumberGenerator()
  private let start = ContinuousClock.now

  private func viewer() -> DashboardViewer {
    DashboardViewer(client: AuditedClient(PeerCredentials(process: getpid(), user: getuid(), group: getgid())))
  }

  @Test mutating func `a code opens one session, and in time`() throws {
    var sessions = DashboardSessions()
    let code = sessions.code(for: viewer(), at: start, using: &random)
    #expect(sessions.open(String(code.dropLast()), at: start, using: &random) == nil)
    let session = try #require(sessions.open(code, at: start, using: &random))
    #expect(sessions.open(code, at: start, using: &random) == nil)
    #expect(sessions.viewer(cookie: session.cookie, key: session.key, at: start) != nil)
    #expect(sessions.viewer(cookie: session.cookie, key: session.cookie, at: start) == nil)

    let late = sessions.code(for: viewer(), at: start, using: &random)
    #expect(sessions.open(late, at: start + DashboardLimits.codeLifetime + .seconds(1), using: &random) == nil)
  }

  @Test mutating func `a session ends when nobody looks, and after its time`() throws {
    var sessions = DashboardSessions()
    let idle = try open(&sessions)
    let used = try open(&sessions)
    var now = start
    while start.duration(to: now) <= DashboardLimits.sessionLifetime {
      #expect(sessions.viewer(cookie: used.cookie, key: used.key, at: now) != nil)
      now += .seconds(3600)
    }
    #expect(sessions.viewer(cookie: used.cookie, key: used.key, at: now) == nil)
    #expect(sessions.viewer(cookie: idle.cookie, key: idle.key, at: start + DashboardLimits.idleMax + .seconds(1)) == nil)
  }

  @Test mutating func `of too many sessions the one that was used last longest ago ends`() throws {
    var sessions = DashboardSessions()
    let first = try open(&sessions)
    let second = try open(&sessions)
    #expect(sessions.viewer(cookie: first.cookie, key: first.key, at: start + .seconds(1)) != nil)
    for _ in 0..<(DashboardLimits.sessionsMax - 1) { _ = try open(&sessions, at: start + .seconds(2)) }
    #expect(sessions.viewer(cookie: first.cookie, key: first.key, at: start + .seconds(3)) != nil)
    #expect(sessions.viewer(cookie: second.cookie, key: second.key, at: start + .seconds(3)) == nil)
  }

  @Test mutating func `stored sessions keep their age, and end when the clock was set back`() throws {
    var sessions = DashboardSessions()
    let session = try open(&sessions)
    let (then, hour): (UInt64, UInt64) = (1_800_000_000_000, 3_600_000)
    func isOpen(at milliseconds: UInt64) -> Bool {
      var next = DashboardSessions()
      next.restore(sessions.stored(at: start, then), at: start, milliseconds)
      return next.viewer(cookie: session.cookie, key: session.key, at: start)?.client.credentials.user == getuid()
    }
    #expect(isOpen(at: then + 11 * hour) && !isOpen(at: then + 13 * hour) && !isOpen(at: then - hour))
  }

  private mutating func open(
    _ sessions: inout DashboardSessions, at now: ContinuousClock.Instant? = nil
  ) throws -> (cookie: String, key: String) {
    let code = sessions.code(for: viewer(), at: now ?? start, using: &random)
    return try #require(sessions.open(code, at: now ?? start, using: &random))
  }

  @Test(arguments: [
    ("127.0.0.1:15022", true), ("127.0.0.3:8000", true), ("localhost:9000", true), ("localhost", true), ("[::1]:15022", true),
    ("mesh.example:15022", false), ("127.0.0.1.example:15022", false), ("192.0.2.1:15022", false), ("", false),
  ]) func `only names of this host lead to the page`(host: String, isOwn: Bool) {
    #expect(DashboardServer.isOfThisHost(host) == isOwn)
  }

  @Test(arguments: [
    (0, "0"), (0.001_234, "0.00123"), (0.5, "0.5"), (1.05, "1.05"), (99.96, "100"), (12_345.6, "12346"), (Double.nan, "0"),
  ]) func `numbers are written with three figures`(number: Double, text: String) {
    var table = DashboardTable()
    table.number(number)
    #expect(String(decoding: table.json, as: UTF8.self) == text)
  }
}
