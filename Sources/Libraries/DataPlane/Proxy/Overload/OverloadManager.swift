import Networking
import Primitives
import Synchronization
import Telemetry
import Traffic

/// What all workers know together about the node's limits: how much is in use, and which resources are short.
///
/// A request only reads the atomics `isShort` and `level`. The levels follow the actions of Envoy's overload manager
/// (`stop_accepting_connections`, `stop_accepting_requests`, `disable_http_keepalive`).
final class OverloadManager: Sendable {
  /// The overload level. Each level also takes the actions of the lower ones.
  enum Level: Int, Comparable {
    case normal
    /// Clients are told to reconnect, and idle connections and stalled streams are evicted.
    case strained
    /// New requests are answered 503 at once: those for the holder, or all if there is none.
    case overloaded
    /// New connections are closed, unless there is a holder.
    case full
    static func < (a: Level, b: Level) -> Bool { a.rawValue < b.rawValue }
  }

  private let memoryLevel = Atomic<Int>(0)
  private let memoryExcess = Atomic<Int>(0)
  private let measurements = Atomic<Int>(0)
  private let connections = Atomic<Int>(0)
  private let limits: Mutex<OverloadLimits>
  private let connectionsMax: Atomic<Int>
  private let perSourceMax: Atomic<Int>
  let files = FileBudget()
  private let bySource = Mutex<[IPAddress: Int]>([:])

  init(_ limits: OverloadLimits) {
    self.limits = Mutex(limits)
    connectionsMax = Atomic(limits.connections)
    perSourceMax = Atomic(limits.connectionsPerSource)
    heldBodies = ByteBudget(limits.heldBodiesBytes)
    files.use(limits)
  }

  /// Applies the configured limits, adjusted to the current open files limit, which may have changed.
  func use(_ written: OverloadLimits) {
    let adjusted = written.following(files: OverloadLimits.filesOfThisProcess)
    limits.withLock { $0 = adjusted }
    connectionsMax.store(adjusted.connections, ordering: .relaxed)
    perSourceMax.store(adjusted.connectionsPerSource, ordering: .relaxed)
    files.use(adjusted)
    heldBodies.resize(to: adjusted.heldBodiesBytes)
  }

  /// The level by memory; read for each request.
  var level: Level { Level(rawValue: memoryLevel.load(ordering: .relaxed)) ?? .full }

  /// Records the process's memory use and its cgroups' utilisation, and returns the resulting overload level.
  @discardableResult
  func measured(memoryBytes: Int, groupPercent: Int = 0) -> Level {
    let onePercent = max(1, limits.withLock { $0.memoryBytes } / 100)
    let percent = max(groupPercent, memoryBytes / onePercent)
    let level: Level =
      switch percent {
      case ..<OverloadLimits.strainPercent: .normal
      case ..<OverloadLimits.refusePercent: .strained
      case ..<OverloadLimits.closePercent: .overloaded
      default: .full
      }
    memoryExcess.store((percent + 1 - OverloadLimits.refusePercent) * onePercent, ordering: .relaxed)
    measurements.wrappingAdd(1, ordering: .relaxed)
    memoryLevel.store(level.rawValue, ordering: .relaxed)
    return level
  }

  /// Changes whenever memory has been measured anew.
  var measurement: Int { measurements.load(ordering: .relaxed) }

  // MARK: Budgets

  let encoders = ByteBudget(CompressionLimits.encoderBytes)
  let waitingDatagrams = ByteBudget(UDPLimits.waitingBytesOfNode)
  /// Request bodies that are kept for another attempt.
  let keptBodies = ByteBudget(ProxyLimits.keptBodiesBytes)
  /// Long bodies that wait for an authorizer or in a filter.
  let heldBodies: ByteBudget

  // MARK: Connections

  /// A client connection was taken. Returns whether it is beyond a limit.
  @discardableResult
  func began(from source: IPAddress?) -> Bool {
    let isBeyond: Bool = connections.wrappingAdd(1, ordering: .relaxed).newValue > connectionsMax.load(ordering: .relaxed)
    guard let source, !source.isLoopback else { return isBeyond }
    let ofSource: Int = bySource.withLock { table in
      let count = (table[source] ?? 0) + 1
      table[source] = count
      return count
    }
    return isBeyond || ofSource > perSourceMax.load(ordering: .relaxed)
  }

  /// Called when a client connection ends.
  func ended(from source: IPAddress?) {
    connections.wrappingSubtract(1, ordering: .relaxed)
    guard let source, !source.isLoopback else { return }
    bySource.withLock { table in
      guard let there = table[source] else { return }
      table[source] = there > 1 ? there - 1 : nil
    }
  }

  /// Whether the node is close to its connection limit.
  var isNearlyFull: Bool {
    let limit = Double(connectionsMax.load(ordering: .relaxed))
    return Double(connectionCount) >= limit * Double(OverloadLimits.strainPercent) / 100
  }

  var connectionCount: Int { connections.load(ordering: .relaxed) }

  // MARK: Shortages

  private let hasShortage = Atomic<Bool>(false)
  private let shortages = Mutex<[Resource: Shortage]>([:])
  /// Since when no client could be accepted, and for lack of what.
  private let blockage = Mutex<(resource: Resource, since: Instant)?>(nil)
  /// One report about memory, and one about the other limits.
  private let reports = Mutex<[Bool: (report: ShortageReport, until: Instant)]>([:])

  /// Whether any resource is at its limit, or just was; read for each call.
  var isShort: Bool { hasShortage.load(ordering: .relaxed) }
  var shortResources: [Resource] { shortages.withLock { Array($0.keys) } }

  func supply(of resource: Resource) -> Supply {
    switch resource {
    case .connections:
      let limit = connectionsMax.load(ordering: .relaxed)
      let overdraft = max(OverloadLimits.overdraftMin, limit / OverloadLimits.overdraftShare)
      return Supply(limit: limit, excess: connectionCount - limit, overdraft: overdraft)
    case .source(let address):
      let limit = perSourceMax.load(ordering: .relaxed)
      return Supply(limit: limit, excess: bySource.withLock { $0[address] ?? 0 } - limit)
    case .files: return files.measure()
    case .memory: return Supply(limit: limits.withLock { $0.memoryBytes }, excess: memoryExcess.load(ordering: .relaxed))
    }
  }

  /// Notes that the resource is at its limit. Returns true if the shortage has just begun.
  func noteShortage(of resource: Resource, at now: Instant) -> Bool {
    shortages.withLock { all in
      guard all[resource] == nil else {
        all[resource]?.lastSeen = now
        return false
      }
      if case .source = resource, all.count >= OverloadLimits.crowdedSourcesMax { return false }
      all[resource] = Shortage(of: resource, at: now)
      hasShortage.store(true, ordering: .relaxed)
      return true
    }
  }

  /// Nil if the resource is not short.
  @discardableResult
  func withShortage<Result: Sendable>(of resource: Resource, _ body: (inout Shortage) -> Result) -> Result? {
    shortages.withLock { all in
      guard var shortage = all[resource] else { return nil }
      defer { all[resource] = shortage }
      return body(&shortage)
    }
  }

  func forgetPastShortages(at now: Instant) {
    shortages.withLock { all in
      all = all.filter { now - $0.value.lastSeen < OverloadLimits.calmTime }
      hasShortage.store(!all.isEmpty, ordering: .relaxed)
    }
  }

  /// Whether memory is so short, and so evenly held, that all services are refused.
  func refusesAll(from least: Level, at now: Instant) -> Bool {
    level >= least && withShortage(of: .memory) { $0.isOfNobody(at: now) } == true
  }

  /// Notes what keeps clients from being accepted now, if anything. Returns whether that has lasted too long to wait for.
  @discardableResult
  func noteBlockage(by resource: Resource?, at now: Instant) -> Bool {
    blockage.withLock { blockage in
      let since: Instant = blockage?.since ?? now
      blockage = resource.map { ($0, since) }
      return resource != nil && now - since >= OverloadLimits.roomWait
    }
  }

  /// Whether no descriptor has been left for a new client for some time.
  func isOutOfFiles(at now: Instant) -> Bool {
    guard isShort, let blockage = blockage.withLock({ $0 }) else { return false }
    return blockage.resource == .files && now - blockage.since >= OverloadLimits.roomWait
  }

  /// Records that calls were refused or ended. Returns the report if it is news.
  func report(_ resource: Resource, heldBy holder: Holder?, at now: Instant) -> ShortageReport? {
    let limit: ShortageReport.Limit =
      switch resource {
      case .connections: .connections(connectionsMax.load(ordering: .relaxed))
      case .source(let address): .connectionsPerSource(perSourceMax.load(ordering: .relaxed), address: "\(address.unmapped)")
      case .files: .files
      case .memory: .memory
      }
    let report = ShortageReport(limit: limit, service: holder?.service?.id, isOfWaitingClients: holder == .waitingClients)
    let isMemory: Bool = resource == .memory
    return reports.withLock { all in
      let shown: ShortageReport? = all[isMemory].flatMap { now < $0.until ? $0.report : nil }
      // A service stays named although it holds little right after it has paid.
      if shown?.service != nil, report.service == nil { return nil }
      all[isMemory] = (report, now + (isMemory ? OverloadLimits.memoryShortageShownFor : OverloadLimits.shortageShownFor))
      return shown == nil || (shown?.service == nil && report.service != nil) ? report : nil
    }
  }

  func reports(at now: Instant) -> [ShortageReport] {
    reports.withLock { all in [all[false], all[true]].compactMap { $0 }.filter { now < $0.until }.map(\.report) }
  }
}
