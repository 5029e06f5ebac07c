import Primitives
import Simulation
import SnapshotModel
import TestSupport
import Testing

@testable import Traffic

/// Nodes that share a limit over a network with delays. Each has the parts that a real node has.
private struct LimitedMesh {
  private enum Event {
    case request(node: Int)
    case ask(QuotaRequest, from: Int, to: Int)
    case answer(RateLimitLoan, to: Int)
    case recall(QuotaRequest, from: Int, keeper: Int, holder: Int)
    case returned(Int, QuotaRequest, from: Int, keeper: Int, holder: Int)
    case note(RateLimitNote, to: Int)
    case death(of: Int)
    case noticed
    /// A request has waited for as long as it may.
    case late(Int, at: Int)
  }

  private static let names = ["a", "b", "c"]
  private static let rateMax = 600.0
  private static let start = Instant(nanoseconds: 5_000_000_000_000)
  private let budget: [UInt8]
  private var queue = EventQueue<Event>()
  private var random: SeededGenerator
  private var allowances: [RateLimitAllowance] = []
  private var ledgers = (0..<3).map { RateLimitLedger(of: $0) }
  /// Requests by their numbers.
  private var waiting: [[Int]] = [[], [], []]
  private let delays: ClosedRange<Duration>
  private var recalls = [0, 0, 0]
  private var isAlive = [true, true, true]
  /// As the others know.
  private var members = [0, 1, 2]
  /// By window.
  private(set) var admitted: [Int]
  private(set) var waited = 0
  private(set) var asked = 0
  private(set) var requests = 0

  /// - Parameters:
  ///   - death: of the budget's owner.
  ///   - delays: of messages.
  ///   - rate: of requests a second to a node at a time.
  init(
    seed: UInt64, limit: Int, windows: Int, death: Duration? = nil,
    delays: ClosedRange<Duration> = .microseconds(100)...(.milliseconds(3)), rate: (Int, Duration) -> Double
  ) {
    random = SeededGenerator(seed: seed)
    self.delays = delays
    budget = [UInt8(truncatingIfNeeded: seed), 1]
    admitted = Array(repeating: 0, count: windows)
    for node in 0..<3 {
      allowances.append(RateLimitAllowance(budget: budget, limit: limit, seconds: 1, nodes: 3, at: Self.start, wallClock: 0))
      var time = Duration.zero
      while time < .seconds(windows) {
        time += .nanoseconds(Int64(random.unit() * 2e9 / Self.rateMax))
        if random.unit() * Self.rateMax < rate(node, time) { queue.add(.request(node: node), at: Self.start + time) }
      }
    }
    if let death { queue.add(.death(of: keepers.owner), at: Self.start + death) }
    while let (now, event) = queue.popFirst(), now < Self.start + .seconds(windows) { handle(event, at: now) }
  }

  private var keepers: (owner: Int, next: Int) {
    let found = RateLimitOwners.of(budget, among: members.map { Self.names[$0] })
    let owner = found.flatMap { Self.names.firstIndex(of: $0.owner) } ?? 0
    return (owner, found?.next.flatMap { Self.names.firstIndex(of: $0) } ?? owner)
  }

  private func wall(_ now: Instant) -> Int { Int((now - Self.start).inMilliseconds) }

  private mutating func send(_ event: Event, at now: Instant) {
    queue.add(event, at: now + random.duration(in: delays))
  }

  private mutating func handle(_ event: Event, at now: Instant) {
    switch event {
    case .request(let node):
      guard isAlive[node] else { return }
      requests += 1
      guard decide(node, requests, at: now) else { return }
      waited += 1
      queue.add(.late(requests, at: node), at: now + RateLimitLimits.waitingTime)
    case .ask(let ask, let node, let keeper):
      // Whoever gets no answer asks the next one.
      if isAlive[keeper] {
        lend(ask, to: node, by: keeper, at: now)
      } else if isAlive[node] {
        send(.ask(ask, from: node, to: keepers.owner == keeper ? keepers.next : keepers.owner), at: now)
      }
    case .answer(let loan, let node):
      guard isAlive[node] else { return }
      allowances[node].received(loan, at: now)
      let woken = waiting[node]
      waiting[node] = []
      for request in woken { _ = decide(node, request, at: now) }
    case .recall(let ask, let node, let keeper, let holder):
      let count = isAlive[holder] ? allowances[holder].giveBack(at: now) : 0
      send(.returned(count, ask, from: node, keeper: keeper, holder: holder), at: now)
    case .returned(let count, let ask, let node, let keeper, let holder):
      ledgers[keeper].takeBack(count, from: holder, at: wall(now))
      recalls[node] -= 1
      if recalls[node] == 0 { lend(ask, to: node, by: keeper, at: now, mayRecall: false) }
    case .note(let note, let node): ledgers[node].note(note, at: wall(now))
    case .death(let node):
      isAlive[node] = false
      queue.add(.noticed, at: now + .milliseconds(5))
    case .late(let request, let node):
      guard let index = waiting[node].firstIndex(of: request), isAlive[node] else { return }
      waiting[node].remove(at: index)
      allowances[node].goOnAlone(at: now, denies: false)
      _ = decide(node, request, at: now)
    case .noticed: members.removeAll { !isAlive[$0] }
    }
  }

  private mutating func lend(_ ask: QuotaRequest, to node: Int, by keeper: Int, at now: Instant, mayRecall: Bool = true) {
    switch ledgers[keeper].lend(ask, to: node, among: members.count, mayRecall: mayRecall, at: wall(now)) {
    case .loan(let loan):
      send(.answer(loan, to: node), at: now)
      if keepers.next != keeper { send(.note(RateLimitNote(ask, loan), to: keepers.next), at: now) }
    case .recall(let holders):
      var again = ask
      again.credit = 0
      recalls[node] = holders.count
      for holder in holders.sorted() { send(.recall(again, from: node, keeper: keeper, holder: holder), at: now) }
    }
  }

  /// Whether the request has to wait.
  private mutating func decide(_ node: Int, _ request: Int, at now: Instant) -> Bool {
    let (outcome, asks) = allowances[node].take(at: now)
    if outcome == .admitted { admitted[wall(now) / 1000] += 1 }
    if outcome == .waits { waiting[node].append(request) }
    if asks {
      asked += 1
      let keeper = isAlive[keepers.owner] ? keepers.owner : keepers.next
      send(.ask(allowances[node].ask(at: now, waiting: waiting[node].count), from: node, to: keeper), at: now)
    }
    return outcome == .waits
  }
}

private typealias Load = @Sendable (Int, Duration) -> Double

private let loads: [(name: String, rate: Load)] = [
  ("even", { _, _ in 60 }),
  ("heavy", { _, _ in 600 }),
  ("one node", { node, _ in node == 1 ? 300 : 0.5 }),
  ("uneven", { node, _ in [150, 20, 5][node] }),
  ("moving", { node, time in node == Int(time.inSeconds / 0.4) % 3 ? 400 : 1 }),
]

@Test(arguments: loads.indices) func `nodes together let through what the limit says, wherever the load is`(index: Int) {
  for seed in sampled(1...UInt64(3)) {
    let mesh = LimitedMesh(seed: seed, limit: 100, windows: 8, rate: loads[index].rate)
    #expect(mesh.admitted.allSatisfy { (95...105).contains($0) }, "\(loads[index].name), seed \(seed): \(mesh.admitted)")
    // Most requests are decided at once.
    #expect(mesh.waited * 5 < mesh.requests, "\(loads[index].name), seed \(seed): \(mesh.waited) of \(mesh.requests)")
    #expect(mesh.asked * 2 < mesh.requests, "\(loads[index].name), seed \(seed): \(mesh.asked) of \(mesh.requests)")
  }
}

@Test(arguments: loads.indices) func `a budget outlives the node that keeps it`(index: Int) {
  for seed in sampled(1...UInt64(4)) {
    let death = Duration.milliseconds(2000 + Int(seed) * 225)
    // The load of a node that dies goes to the others.
    let mesh = LimitedMesh(seed: seed, limit: 100, windows: 5, death: death) { node, time in
      loads[index].rate(node, time) + (time > death ? 150 : 0)
    }
    #expect(mesh.admitted.allSatisfy { (95...105).contains($0) }, "\(loads[index].name), seed \(seed): \(mesh.admitted)")
  }
}

@Test(arguments: loads.indices) func `a mesh that is too busy to lend in time lets nobody in for that`(index: Int) {
  for seed in sampled(1...UInt64(3)) {
    let mesh = LimitedMesh(
      seed: seed, limit: 100, windows: 8, delays: .milliseconds(20)...(.milliseconds(400)), rate: loads[index].rate)
    #expect(mesh.admitted.allSatisfy { $0 <= 150 }, "\(loads[index].name), seed \(seed): \(mesh.admitted)")
  }
}

@Test func `a limit of one is one for the whole mesh`() {
  for seed in 1...10 as ClosedRange<UInt64> {
    let mesh = LimitedMesh(seed: seed, limit: 1, windows: 5) { _, _ in 30 }
    #expect(mesh.admitted.allSatisfy { $0 == 1 }, "seed \(seed): \(mesh.admitted)")
  }
}

@Test func `without the owner a node goes on with its last share, or with nothing`() {
  let start = Instant.seconds(100)
  func loan(_ count: Int, isLast: Bool, borrowed: Int) -> RateLimitLoan {
    RateLimitLoan(
      count: count, isLast: isLast, window: 60_000, millisecondsLeft: 59_000, lent: 9, borrowed: borrowed, share: 12, nodes: 3)
  }
  func allowance() -> RateLimitAllowance {
    let allowance = RateLimitAllowance(budget: [1], limit: 30, seconds: 60, nodes: 3, at: start, wallClock: 0)
    #expect(allowance.take(at: start) == (.waits, true))
    allowance.received(loan(2, isLast: false, borrowed: 2), at: start)
    return allowance
  }
  func admitted(_ allowance: RateLimitAllowance, at now: Instant) -> Int {
    (0..<50).count { _ in allowance.take(at: now).outcome == .admitted }
  }
  let sharing = allowance()
  sharing.failed(at: start, denies: false)
  // 2 that were lent, and 12 in 30 of the 21 that were left.
  #expect(admitted(sharing, at: start) == 10)
  #expect(sharing.take(at: start).outcome == .refused)
  #expect(admitted(sharing, at: start + .seconds(61)) == 12)
  let denying = allowance()
  denying.failed(at: start, denies: true)
  #expect(admitted(denying, at: start) == 2)
  #expect(denying.take(at: start) == (.unavailable, false))
  // The owner is asked again soon, and what it lends counts.
  #expect(denying.take(at: start + .milliseconds(100)) == (.unavailable, true))
  denying.received(loan(1, isLast: true, borrowed: 3), at: start + .milliseconds(101))
  #expect(admitted(denying, at: start + .milliseconds(102)) == 1)
  #expect(denying.take(at: start + .milliseconds(102)) == (.refused, false))
}

@Test func `clients cannot make a node keep more budgets than it may`() {
  var ledgers = RateLimitLedgers(of: 0, capacity: 100)
  func admits(_ client: Int, at now: Int) -> Bool {
    let ask = QuotaRequest(budget: Array("client \(client)".utf8), limit: 1, seconds: 60)
    guard case .loan(let loan) = ledgers.lend(ask, to: 0, among: 1, at: now) else { return false }
    return loan.count == 1
  }
  #expect((0..<100).allSatisfy { admits($0, at: 1) })
  #expect(!(0..<100).contains { admits($0, at: 2) })
  // Many more share what is kept: each of them is still limited.
  let others = (100..<100_000).count { admits($0, at: 3) }
  #expect((1...1024).contains(others))
  #expect((0..<100).allSatisfy { admits($0, at: 60_000) })
}
