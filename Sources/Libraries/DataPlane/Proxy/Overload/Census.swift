import Glibc
import Networking
import Primitives

/// The holdings of one worker. It is taken only while the node is at a limit.
struct Census {
  let now: Instant
  /// Whether queued bytes are counted, which takes system calls for each socket.
  let weighs: Bool
  private(set) var holdings: [Holding] = []

  init(of worker: Worker, weighs: Bool) {
    now = worker.loop.now
    self.weighs = weighs
    for connection in worker.connections.all { connection.report(to: &self) }
  }

  mutating func add(_ holding: Holding, of caller: DownstreamConnectionInfo) {
    var holding = holding
    holding.source = caller.port.isMeshInbound && holding.isCall ? nil : caller.address.ip
    holdings.append(holding)
  }

  /// Adds a client that has yet to say what it wants.
  ///
  /// Its time in the listener's queue counts, or a flood of silent clients would drain too slowly for those behind it. Bytes that
  /// the node has yet to read show that the delay is not the client's.
  mutating func addSilent(_ caller: DownstreamConnectionInfo, on descriptor: Int32?, since: Instant, end: @escaping () -> Void)
  {
    var standstill: Duration = now - since
    if standstill < OverloadLimits.unreadGrace, let descriptor {
      let isUnread: Bool = Self.unreadBytes(on: descriptor) > 0
      let sinceOwnBytes: Duration = Socket.sending(on: descriptor)?.timeSinceLastData ?? standstill
      standstill = isUnread ? .zero : min(sinceOwnBytes, OverloadLimits.unreadGrace)
    }
    add(Holding(holder: .waitingClients, use: .silent, standstill: standstill, end: end), of: caller)
  }

  func unsentBytes(on descriptor: Int32) -> Int { weighs ? Socket.unacknowledgedBytes(of: descriptor) : 0 }
  func unreadBytes(on descriptor: Int32) -> Int { weighs ? Self.unreadBytes(on: descriptor) : 0 }

  static func unreadBytes(on descriptor: Int32) -> Int {
    var count: Int32 = 0
    return ioctl(descriptor, UInt(FIONREAD), &count) == 0 ? Int(count) : 0
  }
}

/// How much of one resource each holder has.
struct HoldingSums: Sendable {
  /// An idle connection counts both for the service that it has called last and for the waiting clients.
  private(set) var held: [Holder: Int] = [:]
  private(set) var blame: [Holder: Int] = [:]
  private var idle: [Holder: Int] = [:]
  private var spare: Int

  /// - Parameter spare: what can be freed beside the holdings.
  init(_ holdings: [Holding] = [], of resource: Resource, spare: Int = 0) {
    self.spare = spare
    for holding in holdings {
      let amount = holding.amount(of: resource)
      guard amount > 0 else { continue }
      held[holding.holder, default: 0] += amount
      blame[holding.holder, default: 0] += holding.blame(for: resource)
      if !holding.isCall, holding.holder != .waitingClients {
        held[.waitingClients, default: 0] += amount
        blame[.waitingClients, default: 0] += amount
      }
      if holding.isSpare {
        self.spare += amount
      } else if holding.use == .idle {
        idle[holding.holder, default: 0] += amount
      }
    }
  }

  mutating func add(_ other: HoldingSums) {
    held.merge(other.held, uniquingKeysWith: +)
    blame.merge(other.blame, uniquingKeysWith: +)
    idle.merge(other.idle, uniquingKeysWith: +)
    spare += other.spare
  }

  /// What can be freed without ending a call that makes progress.
  func spare(beside holder: Holder) -> Int { spare + (idle[holder] ?? 0) }
}
