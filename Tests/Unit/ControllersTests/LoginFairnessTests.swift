import Dispatch
import Primitives
import Proxy
import SnapshotModel
import Testing
import Traffic

@testable import LoginControl

@Suite struct LoginFairnessTests {
  private typealias Lane = FairQueue<Int>.Lane

  @Test func `many dear policies get a namespace no more time than one cheap policy`() {
    var queue = FairQueue<Int>()
    for number in 0..<100 { queue.append(1_000, to: Lane(namespace: "a", policy: "p\(number % 50)")) }
    for _ in 0..<30 { queue.append(100, to: Lane(namespace: "bank", policy: "p")) }
    var order: [Lane] = []
    while let (milliseconds, lane) = queue.next() {
      queue.charge(.milliseconds(milliseconds), to: lane)
      order.append(lane)
    }
    #expect(order.count == 130 && order.lastIndex { $0.namespace == "bank" } == 32)
    #expect(Set(order.filter { $0.namespace == "a" }.prefix(50)).count == 50, "policies take turns")
  }

  @Test func `each policy has room, and checks whose client has left make room and are not hashed`() async {
    let checker = PasswordChecker()
    let (answers, sink) = AsyncStream.makeStream(of: String.self)
    let (started, start) = AsyncStream.makeStream(of: Void.self)
    let gate = DispatchSemaphore(value: 0)
    let hash = "$apr1$salt$aaaaaaaaaaaaaaaaaaaaaa"
    // Holds the thread until all the others wait.
    checker.check([1], against: hash, of: Login(policy: "x/first", created: 0), for: LoginClient()) { _ in
      start.finish()
      gate.wait()
    }
    for await _ in started {}
    func ask(_ policy: String, _ client: LoginClient) {
      checker.check([1], against: hash, of: Login(policy: policy, created: 0), for: client) { answer in
        if case .failed(.refused) = answer { sink.yield(policy) } else { sink.yield("unchecked") }
      }
    }
    let flooder = LoginClient()
    for policy in ["a/1", "a/2", "a/3"] { for _ in 0...LoginServiceLimits.passwordsMax { ask(policy, flooder) } }
    ask("bank/login", LoginClient())
    flooder.leave()
    ask("a/1", LoginClient())
    gate.signal()
    var checked: [String] = []
    for await answer in answers.prefix(3 * (LoginServiceLimits.passwordsMax + 1) + 2) where answer != "unchecked" {
      checked.append(answer)
    }
    #expect(checked.sorted() == ["a/1", "bank/login"])
  }

  @Test func `the refreshes of one namespace push out only its own results`() {
    var results = RefreshResults()
    results.add([0], bytes: 600, in: "bank", at: .zero)
    for number in UInt8(1)...20 { results.add([number], bytes: LoginServiceLimits.refreshBytesMax / 16, in: "a", at: .zero) }
    #expect(results.removeOld(at: .zero) == [[1], [2], [3], [4], [5]])
    #expect(results.removeOld(at: Instant.zero + LoginServiceLimits.refreshMemory * 2).count == 16)
  }
}
