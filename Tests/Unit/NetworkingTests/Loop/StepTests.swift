import Primitives
import Testing

@testable import Networking

@Suite struct StepTests {
  private final class Stepper: StepHandler {
    var action: (Stepper) -> Void = { _ in }
    func resumeStep() { action(self) }
  }

  private static func useUpSlice() {
    let end: Instant = EventLoop.monotonicNow() + SocketLimits.loopStepTimeMax
    while EventLoop.monotonicNow() <= end {}
  }

  @Test func `lanes take turns, and a handler waits once`() {
    let handlers: [Stepper] = (0..<4).map { _ in Stepper() }
    var queue = StepQueue()
    for index in [0, 1, 0, 2] { queue.add(handlers[index], to: 1) }
    queue.add(handlers[3], to: 2)
    var order: [Int?] = []
    while let next = queue.take() { order.append(handlers.firstIndex { $0 === next }) }
    #expect(order == [0, 3, 1, 2])
    #expect(queue.isEmpty)
  }

  @Test func `other work runs between long steps`() throws {
    let seen: String = try withLoop { loop in
      let answer = Answer<String>()
      loop.post {
        final class Log { var text: String = "" }
        let log = LoopBox(Log())
        for _ in 0..<4 {
          let stepper = Stepper()
          stepper.action = { stepper in
            guard loop.mayStep(stepper, in: 0) else { return }
            Self.useUpSlice()
            log.value.text += "s"
            loop.post {
              log.value.text += "j"
              if log.value.text.count == 8 { answer.give(log.value.text) }
            }
          }
          stepper.resumeStep()
        }
      }
      return answer.wait()
    }
    // The first step has not waited, so its turn has a second one.
    #expect(seen == "ssjjsjsj")
  }
}
