import Primitives
import Telemetry
import Testing

@testable import Proxy

@Suite struct ShortageTests {
  private let sick: Holder = .service(RefusedCall.Party(namespace: "default", name: "sick"))
  private let healthy: Holder = .service(RefusedCall.Party(namespace: "default", name: "healthy"))
  private let start: Instant = Instant.zero + .seconds(100)
  private let beyond = Supply(limit: 64, excess: 1, overdraft: 8)

  private func holdings(_ count: Int, of holder: Holder, _ use: Holding.Use = .call) -> [Holding] {
    (0..<count).map { _ in Holding(holder: holder, use: use, standstill: .zero, end: {}) }
  }

  private func counted(_ byWorker: [[Holding]], of resource: Resource = .connections, _ supply: Supply) -> Shortage {
    var shortage = Shortage(of: resource, at: start)
    for (worker, own) in byWorker.enumerated() {
      shortage.count(HoldingSums(own, of: resource), of: worker, among: byWorker.count, supply, at: start)
    }
    return shortage
  }

  @Test func `the holder loses calls only once other services need the room`() {
    var shortage = counted([holdings(8, of: healthy), holdings(57, of: sick)], beyond)
    let alone = (shortage.admits(sick, beyond, at: start), shortage.debt(beyond, at: start))
    #expect(shortage.holder == sick && !alone.0 && alone.1 == nil)
    let contested = (shortage.admits(healthy, beyond, at: start), shortage.debt(beyond, at: start))
    #expect(contested.0 && contested.1 == nil)
    let tight = shortage.debt(Supply(limit: 64, excess: 4, overdraft: 8), at: start)
    #expect(tight == .stillest(8))
  }

  @Test func `unanswered calls count for more than a pool of answered connections`() {
    func holder(pool: Int, hanging: Int, for time: Duration) -> Holder? {
      let pooled = Holding(holder: healthy, use: .call, standstill: .seconds(60), isAnswered: true, end: {})
      let hung = Holding(holder: sick, use: .call, standstill: time, end: {})
      return counted([Array(repeating: pooled, count: pool) + Array(repeating: hung, count: hanging)], beyond).holder
    }
    #expect(holder(pool: 40, hanging: 25, for: .zero) == sick)
    #expect(holder(pool: 50, hanging: 15, for: .seconds(2)) == sick)
    #expect(holder(pool: 60, hanging: 5, for: .seconds(2)) == healthy)
  }

  @Test func `a holder may use the whole limit, except right after it has paid`() {
    var shortage = counted([holdings(65, of: sick)], beyond)
    let full = Supply(limit: 64, excess: 0)
    var answers: [Bool] = [shortage.admits(sick, full, at: start)]
    shortage.notePayment(by: sick, at: start)
    answers.append(shortage.admits(sick, full, at: start))
    answers.append(shortage.admits(sick, full, at: start + OverloadLimits.barTime))
    #expect(answers == [true, false, true])
  }

  @Test func `calls that keep new clients out give way, newest first`() {
    let blocked = Supply(limit: 64, excess: 8, overdraft: 8)
    var shortage = counted([holdings(72, of: sick)], blocked)
    let debts = [shortage.debt(blocked, at: start), shortage.debt(blocked, at: start + OverloadLimits.clogTime)]
    #expect(debts == [nil, .newest(4)])
  }

  @Test func `no service pays for silent clients, or for its own idle ones`() {
    for others in [holdings(45, of: .waitingClients, .silent), holdings(45, of: healthy, .idle)] {
      var shortage = counted([holdings(20, of: healthy) + others], beyond)
      let result = (shortage.admits(healthy, beyond, at: start), shortage.debt(beyond, at: start))
      #expect(result.0 && result.1 == nil)
    }
  }

  @Test func `a client that has just connected, or that calls another service, is not evicted`() {
    var silent = holdings(1, of: .waitingClients, .silent)[0]
    #expect(!silent.yields(to: .waitingClients, isBlocked: true))
    silent.standstill = OverloadLimits.clientGrace
    #expect(silent.yields(to: .waitingClients, isBlocked: false) && !silent.yields(to: sick, isBlocked: false))
    let idle = holdings(1, of: healthy, .idle)[0]
    #expect(!idle.yields(to: sick, isBlocked: true) && idle.yields(to: healthy, isBlocked: false))
  }

  @Test func `all services are refused only for memory that no service holds`() {
    let supply = Supply(limit: 128 << 20, excess: 1 << 20)
    var held = counted([holdings(1_000, of: sick)], of: .memory, supply)
    var unheld = counted([holdings(3, of: sick)], of: .memory, supply)
    var answers: [Bool] = [held.admits(healthy, supply, at: start), unheld.admits(healthy, supply, at: start)]
    // A count from before the limit was reached again proves nothing.
    unheld.noteRoom()
    answers.append(unheld.admits(healthy, supply, at: start))
    #expect(answers == [true, false, true])
  }
}
