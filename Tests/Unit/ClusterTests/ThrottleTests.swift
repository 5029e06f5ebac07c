import Networking
import Testing

@testable import Cluster

@Suite struct ThrottleTests {
  @Test func `the first cause is served at once, a burst once more, and an urgent one ends the wait`() async throws {
    let loop = try EventLoop(name: "throttle")
    try loop.start()
    defer { loop.stop() }
    let done: [String] = await withCheckedContinuation { continuation in
      loop.post {
        let throttle = Throttle(on: loop)
        var done: [String] = []
        for name in ["first", "second", "third"] { throttle.run(gap: .seconds(3_600)) { done.append(name) } }
        throttle.run(gap: .zero) { done.append("urgent") }
        for _ in 0..<3 {
          throttle.run(gap: .milliseconds(5)) {
            continuation.resume(returning: done + [throttle.isWaiting ? "again" : "burst"])
          }
        }
        done.append("turn")
      }
    }
    #expect(done == ["first", "urgent", "turn", "burst"])
  }
}
