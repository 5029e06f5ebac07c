import Networking
import Primitives
import SnapshotModel

/// The thread that carries calls between sites. Only a node that knows another site, or is a border, has one.
public final class BorderRuntime: Sendable {
  public struct Surroundings: Sendable {
    let lookUp: @Sendable (String, @escaping @Sendable ([IPAddress]) -> Void) -> Void
    let wallMilliseconds: @Sendable () -> UInt64
    let observed: @Sendable (BorderObservation) -> Void

    public init(
      lookUp: @escaping @Sendable (String, @escaping @Sendable ([IPAddress]) -> Void) -> Void,
      wallMilliseconds: @escaping @Sendable () -> UInt64, observed: @escaping @Sendable (BorderObservation) -> Void
    ) {
      self.lookUp = lookUp
      self.wallMilliseconds = wallMilliseconds
      self.observed = observed
    }
  }

  private let driver: LoopBound<BorderDriver>

  public init(_ plan: BorderPlan, in surroundings: Surroundings) throws {
    let loop = try EventLoop(name: "border")
    driver = LoopBound(try BorderDriver(plan, on: loop, in: surroundings), on: loop)
    try loop.start()
    post { $0.start() }
  }

  private func post(_ job: @escaping @Sendable (BorderDriver) -> Void) { driver.loop.post { [driver] in job(driver.value) } }

  public func use(_ plan: BorderPlan) { post { $0.use(plan) } }

  /// Joins a socket to a workload of another site.
  public func carry(_ descriptor: Int32, to route: SiteRoute, via borders: [NodeName]) {
    post { $0.carry(Socket(adopting: descriptor), to: route, via: borders) }
  }

  /// Takes a connection from the mesh port.
  public func serveNode(_ descriptor: Int32) { post { $0.nodes.serve(Socket(adopting: descriptor), for: $0) } }

  /// Stops accepting and dialling, and asks all peers to use other paths. Open streams continue.
  public func leave() { post { $0.leave() } }

  /// Ends all links with a site, as a plan without it would.
  public func remove(_ site: DNSLabel) { post { $0.remove(site) } }

  /// Returns the number of cross-site streams on this node. Once that is 0, new ones are refused and use other paths.
  public func closeIfIdle() async -> Int {
    await withCheckedContinuation { answer in post { answer.resume(returning: $0.closeIfIdle()) } }
  }
}
