import Cluster
import Consensus
import Primitives
import Synchronization
import Testing

@testable import FeatureSupport

@Suite struct ReconcilerTests {
  final class Events: Sendable {
    private let stored = Mutex<[String]>([])
    var all: [String] { stored.withLock { $0 } }
    func add(_ event: String) { stored.withLock { $0.append(event) } }
  }

  @Test func `rounds run while the role is held, and its loss is told once`() async throws {
    let (cluster, events) = (try FakeCluster(holding: []), Events())
    let job = BackgroundJob {
      await Reconciler(cluster, on: .objects, holding: .configuration).run {
        events.add("round")
        return .never
      } resign: {
        events.add("resign")
      }
    }
    try await running(job) {
      cluster.hold([.configuration])
      try await eventually("a round") { !events.all.isEmpty }
      cluster.hold([])
      try await eventually("the resignation") { events.all.last == "resign" }
      try cluster.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}")
      cluster.hold([.configuration])
      try await eventually("a further round") { events.all.last == "round" }
      #expect(events.all.first == "round" && events.all.count { $0 == "resign" } == 1)
    }
  }

  @Test func `a poller needs no cluster, and ends when a round is done`() async {
    var rounds = 0
    await Reconciler().run(after: .milliseconds(1)) {
      rounds += 1
      return rounds < 3 ? .poll(.milliseconds(1)) : .done
    }
    #expect(rounds == 3)
  }

  @Test func `a poller that is cancelled before its first round runs none`() async {
    let events = Events()
    let task = Task {
      await Reconciler().run(after: .seconds(3_600)) {
        events.add("round")
        return .done
      }
    }
    task.cancel()
    await task.value
    #expect(events.all.isEmpty)
  }

  @Test func `a failed round is repeated, at the latest when it asks`() async throws {
    let (cluster, events) = (try FakeCluster(), Events())
    let job = BackgroundJob {
      await Reconciler(cluster, backoff: Backoff(from: .seconds(3_600), upTo: .seconds(3_600))).run {
        events.add("round")
        return events.all.count < 3 ? .retry(atLatest: .milliseconds(1)) : .never
      }
    }
    try await running(job) { try await eventually("three rounds") { events.all.count == 3 } }
  }
}
