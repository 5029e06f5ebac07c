import HTTPCodec
import Proxy
import SnapshotModel
import TestSupport
import Testing

/// What a call takes of its workload's limits comes back, by whatever way it came and however it ends.
extension WaysInTests {
  enum Ending: CaseIterable {
    case answer
    /// The application closes the connection instead of an answer.
    case reset
    case timeout
    case clientGone
    /// The client ends a WebSocket.
    case upgrade

    /// Whether a call by this way can end so: a mirrored request has no client, and only a route limits the time.
    func concerns(_ way: Way) -> Bool {
      switch self {
      case .answer, .reset: true
      case .timeout: way == .outbound || way == .mesh
      case .clientGone, .upgrade: way != .mirror
      }
    }
  }

  struct EndedCall: CustomTestStringConvertible {
    var way: Way
    var ending: Ending
    static let all = Way.allCases.flatMap { way in
      Ending.allCases.filter { $0.concerns(way) }.map { EndedCall(way: way, ending: $0) }
    }
    var testDescription: String { "\(way), \(ending)" }
  }

  private static let upgrade = "Upgrade: websocket\r\nConnection: Upgrade\r\n"

  /// An application that lets its first call end so, and answers all others.
  private static func application(_ ending: Ending) -> Origin {
    Origin { origin, wire in
      let isFirst = origin.connections == 1
      while true {
        let head = wire.receive(until: "\r\n\r\n")
        if head.isEmpty { return }
        origin.record(Array(head.utf8))
        if isFirst, ending != .answer {
          if ending == .upgrade {
            wire.send("HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
          }
          if ending != .reset { _ = wire.receiveAll() }
          return wire.closeNow()
        }
        wire.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
      }
    }
  }

  @Test(arguments: EndedCall.all) func `a call that has ended takes nothing of the limits`(call: EndedCall) async throws {
    let (way, ending) = (call.way, call.ending)
    let limits = ConnectionPoolPolicy(maxConnections: 1, maxPendingRequests: 0, maxRequests: 1)
    let (meanwhile, origin) = try await withGrowingLimit(for: "the first call to arrive", fromMilliseconds: 200) {
      limit -> (Int?, Origin)? in
      let origin = Self.application(ending)
      let timeout = "x-envoy-upstream-rq-timeout-ms: \(limit)\r\n"
      let (outcome, _) = try await Self.open(origin, .http, limits, expecting: 1) { ports -> (isLate: Bool, meanwhile: Int?) in
        let fields = ending == .upgrade ? Self.upgrade : ending == .timeout ? timeout : ""
        let first = Self.send(way, ports, with: fields)
        if ending == .timeout, first.wire.hasBytes(within: 60_000), origin.requests.isEmpty { return (true, nil) }
        origin.awaitConnection()
        if ending == .upgrade { _ = first.wire.receive(until: "\r\n\r\n") }
        let meanwhile = ending == .upgrade || ending == .clientGone ? Self.ask(way, ports) : nil
        if ending == .clientGone || ending == .upgrade { first.wire.abandon() } else { _ = first.response() }
        _ = try? eventually("another call to be admitted") { () -> Int? in
          let status = Self.ask(way, ports)
          return origin.requests.count > 1 ? status : nil
        }
        return (false, meanwhile)
      }
      if outcome.isLate { return nil }
      return (outcome.meanwhile, origin)
    }
    #expect(meanwhile == (ending == .upgrade || ending == .clientGone ? 503 : nil))
    #expect(origin.requests.count > 1)
  }

  @Test(arguments: OpaqueWay.allCases) func `an opaque connection that has ended takes nothing of the limits`(
    by way: OpaqueWay
  ) async throws {
    let (reached, _) = try await Self.open(Origin.echo(), .tcp, ConnectionPoolPolicy(maxConnections: 1), expecting: 1) {
      ports in
      let first = Self.connect(way, ports)
      let beside = Self.connect(way, ports)
      first?.closeNow()
      let next = try? eventually("another connection to be admitted") { Self.connect(way, ports) }
      return [first, beside, next].map { $0 != nil }
    }
    #expect(reached == [true, false, true])
  }

  @Test(arguments: Way.allCases.filter { $0 != .mirror })
  func `a request that waits for a connection gives up its place when its client goes`(by way: Way) async throws {
    let limits = ConnectionPoolPolicy(maxConnections: 1, maxPendingRequests: 1)
    let (statuses, origin) = try await withGrowingLimit(for: "a request to wait and be served", fromMilliseconds: 50) {
      timeout -> ([Int?], Origin)? in
      let origin = Origin { origin, wire in
        while !wire.receive(until: "\r\n\r\n").isEmpty {
          origin.awaitPermission()
          wire.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        }
      }
      let (statuses, _) = try await Self.open(origin, .http, limits, expecting: 1) { ports -> [Int?] in
        /// The one of two new requests that waits, once the other is refused.
        func waiting() throws -> TestClient? {
          let pair = (0..<2).map { _ in Self.send(way, ports) }
          try eventually("one to be refused") { pair.contains { $0.wire.hasBytes(within: 0) } }
          let others = pair.filter { !$0.wire.hasBytes(within: Int32(timeout)) }
          return others.count == 1 ? others[0] : nil
        }
        let first = Self.send(way, ports)
        origin.awaitConnection()
        (try? waiting())??.wire.abandon()
        let next = try? eventually("a place in the queue") { try waiting() }
        for _ in 0..<2 { origin.permit() }
        return [first.response()?.status, next?.response()?.status]
      }
      // A refusal that came late looked like a request that waits.
      if statuses[1] == 503 { return nil }
      return (statuses, origin)
    }
    #expect(statuses == [200, 200])
    #expect(origin.connections == 1)
  }
}
