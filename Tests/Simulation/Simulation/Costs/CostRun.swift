import Membership
import Primitives

/// What a cluster costs, step by step as `make bench-nodes` goes with real processes.
public struct CostRun {
  /// Of one step, less what the nodes use at rest meanwhile.
  public struct Figures: Sendable {
    /// Until the step had its result; nil when it did not come.
    public let time: Duration?
    public let allCPU: Duration
    /// Of the median node that does not vote.
    public let followerCPU: Duration
    public let entriesWritten: Int
    public let falseDeaths: Int
  }

  /// Larger clusters begin formed and without workloads: the entries of their joins take too long, and too much memory.
  public static let formedByJoinsMax: Int = 200

  private let cluster: CostCluster
  private let size: Int
  /// Each node's CPU in a second at rest.
  private var resting: [Duration]

  /// - Parameter cores: that all nodes share; nil: each has its own.
  public init(size: Int, cores: Int?, costs: CostTable, seed: UInt64 = 1) throws {
    self.size = size
    cluster = try CostCluster(size: size + 1, cores: cores, costs: costs, seed: seed)
    resting = Array(repeating: .zero, count: size + 1)
  }

  /// The nodes join, eight at a time. All CPU counts.
  public func form() -> Figures {
    measure {
      for first in [0] + Array(stride(from: CostCluster.voters.count, to: size, by: 8)) {
        let batch: Range<Int> = first..<min(first == 0 ? CostCluster.voters.count : first + 8, size)
        for index in batch { cluster.post(.start, to: index) }
        cluster.run(for: .seconds(1))
        guard wait(until: { knowsAll(batch.upperBound) }) else { return false }
      }
      return true
    }
  }

  /// Three workloads on each node.
  public func populate() -> Figures {
    measure {
      for index in 0..<size {
        for name in ["a", "b", "c"] { cluster.post(.publishWorkload(name), to: index, after: .milliseconds(10) * index) }
      }
      cluster.run(for: .milliseconds(10) * size)
      return wait(until: registriesAgree)
    }
  }

  /// In place of `form`.
  public func beginFormed() throws {
    let nodes: [CostCluster.Node] = Array(cluster.nodes.prefix(size))
    let records: [MemberRecord] = nodes.map(\.swim.local).sorted { $0.name < $1.name }
    var effects: [Registry.Effect] = []
    for node in nodes {
      try node.registry.publish(node: cluster.nodeEntry(of: node), sign: { _ in [1] }, at: .zero, into: &effects)
    }
    let entries: [SignedEntry] = nodes.compactMap { $0.registry.signedEntry(.node($0.name)) }
    for (index, node) in nodes.enumerated() {
      node.swim = SWIM(
        local: node.swim.local, knowing: records, configuration: SWIMConfiguration(), seed: UInt64(index), at: .zero)
      for start in stride(from: 0, to: entries.count, by: RegistryLimits.entriesPerMessageMax) {
        _ = node.registry.merge(
          Array(entries[start...].prefix(RegistryLimits.entriesPerMessageMax)), verify: { _, _, _ in true }, at: .zero)
      }
      node.isUp = true
    }
    for index in 0..<size { cluster.post(.meet, to: index) }
    cluster.run(for: .seconds(5))
  }

  /// A follower's CPU in a second, and the most links that one has, once unused links have closed.
  public mutating func rest() -> (followerCPU: Duration, links: Int) {
    cluster.run(for: .seconds(25))
    let before: [Duration] = cluster.nodes.map(\.spent)
    cluster.run(for: .seconds(15))
    resting = zip(cluster.nodes, before).map { ($0.spent - $1) / 15 }
    return (median(resting), cluster.nodes[CostCluster.voters.count..<size].map(\.links.count).max() ?? 0)
  }

  public func top() -> Figures { measure { ask(.traffic) } }

  public func applyAndWait() -> Figures {
    measure {
      cluster.post(.append, to: 0)
      return ask(.serving(cluster.nodes[0].applied + 1))
    }
  }

  public func addWorkload() -> Figures {
    measure {
      cluster.post(.publishWorkload("new"), to: size - 1)
      cluster.run(for: .milliseconds(10))
      return wait(until: registriesAgree)
    }
  }

  public func join() -> Figures {
    measure {
      cluster.post(.start, to: size)
      cluster.run(for: .milliseconds(10))
      return wait { knowsAll(size + 1) }
    }
  }

  /// Of a follower, by kill -9.
  public func death() -> Figures {
    measure {
      let victim: CostCluster.Node = cluster.nodes[size - 2]
      cluster.kill(size - 2)
      return wait { cluster.nodes.allSatisfy { !$0.isUp || $0.swim.member(victim.name)?.state == .dead } }
    }
  }

  private func ask(_ question: CostCluster.Question) -> Bool {
    cluster.openAnswers = 1
    cluster.post(.ask(question), to: size - 1)
    return wait { cluster.openAnswers == 0 }
  }

  private func knowsAll(_ count: Int) -> Bool {
    cluster.nodes.prefix(count).allSatisfy { $0.swim.liveCount == count } && registriesAgree()
  }

  private func registriesAgree() -> Bool { Set(cluster.nodes.filter(\.isUp).map(\.registry.digestHash)).count == 1 }

  private func wait(until condition: () -> Bool) -> Bool {
    let end: Instant = cluster.now + .seconds(120)
    while !condition() {
      guard cluster.now < end else { return false }
      cluster.run(for: .milliseconds(5))
    }
    return true
  }

  private func measure(_ step: () -> Bool) -> Figures {
    let (start, before): (Instant, [Duration]) = (cluster.now, cluster.nodes.map(\.spent))
    let (entries, deaths): (Int, Int) = (cluster.entriesWritten, cluster.falseDeaths)
    let time: Duration? = step() ? cluster.now - start : nil
    // What follows on the result, and whole periods of the timers at rest.
    cluster.run(for: .seconds(3))
    let seconds: Double = (cluster.now - start).inSeconds
    let spent: [Duration] = cluster.nodes.indices.map { cluster.nodes[$0].spent - before[$0] - resting[$0] * seconds }
    return Figures(
      time: time, allCPU: max(.zero, spent.reduce(.zero, +)), followerCPU: max(.zero, median(spent)),
      entriesWritten: cluster.entriesWritten - entries, falseDeaths: cluster.falseDeaths - deaths)
  }

  private func median(_ values: [Duration]) -> Duration {
    let sorted: [Duration] = values[CostCluster.voters.count..<size].sorted()
    return sorted[sorted.count / 2]
  }
}
