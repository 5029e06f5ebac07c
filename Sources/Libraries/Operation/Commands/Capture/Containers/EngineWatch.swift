import Capture
import FoundationEssentials
import Glibc
import Networking
import Primitives
import Synchronization

/// Asks the engine about the selected containers whenever something has changed.
///
/// It has a thread of its own: the engine does not answer for a container that is starting, and that start may wait for `ContainerFollower`.
final class EngineWatch: @unchecked Sendable {
  /// What has happened since the follower last asked.
  struct News {
    /// Nil if the containers have not changed.
    var containers: [EngineContainer]?
    /// The addresses of all of the engine's containers, by name. Set together with `containers`.
    var addressesInUse: [String: [String]] = [:]
    /// The host's interfaces from just before the list. Set together with `containers`.
    var interfaces: Set<UInt32> = []
    var signals: [EngineEvent] = []
    var problem: String?
  }

  /// The interval between the cheap checks of the host's interfaces.
  private static let tick: Duration = .seconds(1)
  /// The interval at which the engine is polled while no change is signalled.
  private static let quietInterval: Duration = .seconds(30)
  /// Large, because an event includes all labels of its container.
  private static let eventBytesMax: Int = 1 << 20

  /// Becomes readable when there is an update.
  let descriptor: Int32
  private let wakeDescriptor: Int32
  private let news: Mutex<News> = Mutex(News())

  // Confined to the thread.
  private let plan: ContainerPlan
  private var events: BlockingConnection?
  private var unread: [UInt8] = []
  private var interfaces: Set<UInt32> = []
  private var nextLook: ContinuousClock.Instant = .now

  init(_ plan: ContainerPlan) throws {
    self.plan = plan
    (descriptor, wakeDescriptor) = try Socket.pair()
  }

  func start() { _ = BackgroundThread { self.run() } }

  func takeNews() -> News {
    var bytes = [UInt8](repeating: 0, count: 256)
    while read(descriptor, &bytes, bytes.count) > 0 {}
    return news.withLock { exchange(&$0, with: News(problem: $0.problem)) }
  }

  private func tell(_ change: (inout News) -> Void) {
    news.withLock { change(&$0) }
    _ = write(wakeDescriptor, "!", 1)
  }

  private func run() {
    while true {
      if readEvents() || interfaces != NetworkNamespace.ownInterfaces || .now >= nextLook { look() }
      var entry = pollfd(fd: events?.descriptor ?? -1, events: Int16(POLLIN), revents: 0)
      _ = poll(&entry, 1, Int32(Self.tick.inMilliseconds))
    }
  }

  /// Reads the engine's events, and returns whether any arrived. Only stop signals are kept, since the container list has the rest.
  private func readEvents() -> Bool {
    guard let descriptor = events?.descriptor else { return false }
    var chunk = [UInt8](repeating: 0, count: 64 * 1024)
    let count = recv(descriptor, &chunk, chunk.count, Int32(MSG_DONTWAIT))
    if count == 0 || (count < 0 && errno != EAGAIN) {
      events = nil
      unread = []
      nextLook = min(nextLook, .now + Self.tick)
    }
    guard count > 0 else { return false }
    let lines = (unread + chunk[..<count]).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    unread = Array((lines.last ?? []).suffix(Self.eventBytesMax))
    let signals = lines.dropLast().compactMap { try? JSONDecoder().decode(EngineEvent.self, from: Data($0)) }.filter(\.isSignal)
    if !signals.isEmpty { tell { $0.signals += signals } }
    return true
  }

  /// Lists the containers, and passes the list on. After a failure it retries soon.
  private func look() {
    // Read the interfaces before querying the engine. The engine locks a container while starting it, so its later reply
    // includes every selected container that has one of these interfaces. No such container is then taken for an unselected one.
    interfaces = NetworkNamespace.ownInterfaces
    nextLook = .now + Self.tick
    do {
      // Docker still sends events while it stops, when a new connection would already start it again.
      guard !plan.engine.isStopped else { throw CommandFailure("the container engine is stopped") }
      if events == nil { events = try? plan.engine.events() }
      let containers = try plan.engine.containers(plan.selector).filter(plan.selects)
      let addresses = try plan.engine.addressesInUse()
      if events != nil { nextLook = .now + Self.quietInterval }
      tell {
        $0.containers = containers
        $0.addressesInUse = addresses
        $0.interfaces = interfaces
        $0.problem = nil
      }
    } catch {
      tell { $0.problem = "\(error)" }
    }
  }
}
