import Glibc
import Networking
import Primitives

extension ClientConnection {
  var requestsUnderWay: Int { 0 }
  func exchanges(where isWanted: (Exchange) -> Bool) -> [Exchange] { [] }
  var isFlow: Bool { false }
  var countedSource: IPAddress? { caller.address.ip }
}

/// Makes whoever causes a shortage pay for it, on one worker.
///
/// Nobody knows whom a new client will call, so it is accepted beyond the limit, and its call is judged by `Shortage`. While a
/// resource is short, every worker counts its holdings in rounds, and ends its share of them. If even the overdraft is used up,
/// clients wait in the listener's queue for those rounds.
final class LoadShedder {
  enum Acceptance { case accept, wait, refuse }

  private unowned let worker: Worker
  private let overload: OverloadManager
  private var hasRounds: Bool = false
  /// The measurement of memory that this worker has acted on. Acting twice would free the same excess twice.
  private var settledMeasurement: Int = 0
  private var sockets = SocketMemory()

  init(of worker: Worker) {
    self.worker = worker
    overload = worker.shared.overload
  }

  private var now: Instant { worker.loop.now }

  // MARK: New clients, calls and sockets

  /// What to do with the next client of a listener during a shortage.
  func acceptance() -> Acceptance {
    if overload.refusesAll(from: .full, at: now) { return .refuse }
    let lacking: Resource? = overload.shortResources.first { resource in
      guard resource == .memory else { return overload.supply(of: resource).isBlocked }
      return overload.level == .full && holder(of: .memory) == .waitingClients
    }
    let isHopeless: Bool = overload.noteBlockage(by: lacking, at: now)
    guard let lacking else { return .accept }
    guard isHopeless else { return .wait }
    report(lacking, heldBy: holder(of: lacking))
    return .refuse
  }

  /// Whether the address is beyond its limit, while too many others are for its calls to be told apart.
  func refuses(source: IPAddress?) -> Bool {
    guard let source, overload.supply(of: .source(source)).excess > 0 else { return false }
    noteShortage(of: .source(source))
    guard overload.withShortage(of: .source(source), { _ in true }) == nil else { return false }
    report(.source(source), heldBy: nil)
    return true
  }

  /// Called for a connection that is beyond a limit.
  func noteCrowding(from source: IPAddress?) {
    if overload.supply(of: .connections).excess > 0 { noteShortage(of: .connections) }
    if let source, overload.supply(of: .source(source)).excess > 0 { noteShortage(of: .source(source)) }
  }

  /// Whether closing this client's connection would ease a shortage.
  func isCrowded(by caller: DownstreamConnectionInfo) -> Bool {
    let resources: [Resource] = [.connections] + (caller.address.ip.map { [.source($0)] } ?? [])
    return resources.contains { overload.supply(of: $0).excess > 0 }
  }

  /// Whether a call may begin an attempt during a shortage.
  func admits(callFor service: Holder, of caller: DownstreamConnectionInfo) -> Bool {
    for resource in overload.shortResources {
      if case .source(let address) = resource, address != caller.address.ip || caller.port.isMeshInbound { continue }
      let supply = overload.supply(of: resource)
      // One read can bring a thousand streams, so the first count cannot wait for a round.
      if supply.excess > 0, overload.withShortage(of: resource, { $0.hasCount(of: worker.group.ownIndex) }) == false {
        count(Census(of: worker, weighs: resource == .memory), for: resource, supply)
      }
      guard overload.withShortage(of: resource, { $0.admits(service, supply, at: now) }) == false else { continue }
      let isNobodys: Bool = resource == .memory && overload.refusesAll(from: .overloaded, at: now)
      report(resource, heldBy: isNobodys ? nil : service)
      if resource != .memory { worker.counters.connectionsRefused += 1 }
      return false
    }
    return true
  }

  /// Checks an upstream socket against the descriptor budget, so that client traffic never uses the node's reserve.
  func budgeted(_ socket: consuming Socket) throws(SystemError) -> Socket {
    if overload.files.admits(socket.descriptor) { return socket }
    noteShortage(of: .files)
    guard overload.files.admits(upstream: socket.descriptor) else { throw SystemError("connect", code: EMFILE) }
    return socket
  }

  /// Whether a call that got no descriptor should try again, because the workers are making room.
  func awaitsFiles(forCallSince began: Instant) -> Bool {
    noteShortage(of: .files)
    if now - began < OverloadLimits.roomWait, !overload.isOutOfFiles(at: now) { return true }
    report(.files, heldBy: holder(of: .files))
    return false
  }

  /// Makes room later in this turn rather than now, because the caller may be using what would be ended.
  func noteShortage(of resource: Resource) {
    if overload.noteShortage(of: resource, at: now) { wakeAllWorkers() }
  }

  // MARK: Rounds

  private func wakeAllWorkers() {
    for peer in worker.group.members {
      peer.loop.post { if !exchange(&peer.value.shedder.hasRounds, with: true) { peer.value.shedder.round() } }
    }
  }

  private func round() {
    let start = EventLoop.monotonicNow()
    for resource in overload.shortResources {
      let supply = overload.supply(of: resource)
      if supply.excess <= 0 { overload.withShortage(of: resource) { $0.noteRoom() } }
      guard resource == .memory ? overload.level > .normal : supply.excess > 0 else { continue }
      noteShortage(of: resource)
      let measurement = overload.measurement
      if resource == .memory, exchange(&settledMeasurement, with: measurement) == measurement { continue }
      makeRoom(in: resource, supply)
    }
    overload.forgetPastShortages(at: now)
    guard overload.isShort else {
      hasRounds = false
      overload.noteBlockage(by: nil, at: now)
      Allocator.returnFreePages()
      return
    }
    let pause: Duration = (EventLoop.monotonicNow() - start) * OverloadLimits.censusTimeShare
    worker.loop.schedule(after: min(max(OverloadLimits.censusPause, pause), OverloadLimits.clientGrace)) { [worker] in
      worker.shedder.round()
    }
  }

  private func count(_ census: Census, for resource: Resource, _ supply: Supply) {
    let sums = HoldingSums(census.holdings, of: resource, spare: resource == .files ? worker.upstreams.count : 0)
    overload.withShortage(of: resource) {
      $0.count(sums, of: worker.group.ownIndex, among: worker.group.count, supply, at: now)
    }
  }

  /// Ends this worker's share of what has to go: first what serves no call, and then the holder's calls.
  private func makeRoom(in resource: Resource, _ supply: Supply) {
    let census = Census(of: worker, weighs: resource == .memory)
    count(census, for: resource, supply)
    guard let (shortage, debt) = overload.withShortage(of: resource, { ($0, $0.debt(supply, at: now)) }) else { return }
    let holder = shortage.holder
    guard shortage.isCounted || holder != nil else { return }
    if resource == .files || resource == .memory {
      for connection in worker.upstreams.takeOldest(part: OverloadLimits.evictionShare) { connection.close() }
    }
    let wanted: Int = ownShare(of: max(0, supply.excess) + supply.limit / OverloadLimits.evictionShare)
    let yielding = census.holdings.filter { $0.yields(to: holder, isBlocked: supply.isBlocked) }
    var ended: [Holding] = yielding.sorted { $0.standstill > $1.standstill }.covering(wanted, of: resource)
    let calls: [Holding] = census.holdings.filter { $0.use == .call }
    let hasDropped: Bool = resource == .memory && dropBacklogs(of: calls, in: shortage)
    if let holder, let debt, !hasDropped { ended += collect(debt, from: calls, of: holder, in: resource, supply) }
    for holding in ended {
      if holding.isCall { worker.counters.streamsDropped += 1 } else { worker.counters.connectionsEvicted += 1 }
      holding.end()
    }
    let isNoticed: Bool = hasDropped || ended.contains { $0.isCall || ($0.use == .silent && !$0.isSpare) }
    let isRefusing: Bool = resource == .memory ? supply.excess > 0 : supply.isBlocked && holder == nil && ended.isEmpty
    if isNoticed || isRefusing { report(resource, heldBy: holder) }
    // Return free pages to the kernel, because the memory gauge counts them as resident.
    if resource == .memory, hasDropped || !ended.isEmpty { Allocator.returnFreePages() }
  }

  private func collect(_ debt: Shortage.Debt, from calls: [Holding], of holder: Holder, in resource: Resource, _ supply: Supply)
    -> [Holding]
  {
    let own: [Holding] = calls.filter { $0.holder == holder }
    switch debt {
    case .newest(let amount): return own.sorted { $0.age < $1.age }.covering(ownShare(of: amount), of: resource)
    case .stillest(let amount):
      // While the overdraft has room for the others, healthy calls may end by themselves.
      let payable: [Holding] = resource == .memory || supply.isBlocked ? own : own.filter(\.isStuck)
      if resource == .memory { overload.withShortage(of: resource) { $0.notePayment(by: holder, at: now) } }
      return payable.sorted { $0.standstill > $1.standstill }.covering(ownShare(of: amount), of: resource)
    }
  }

  /// Drops the holder's backlogs, which grow without any new call. Those of others go only if that has not helped.
  private func dropBacklogs(of calls: [Holding], in shortage: Shortage) -> Bool {
    let level = overload.level
    let allowed = worker.state.options.overload.bytesForBacklogs(workers: worker.group.count)
    let own: [Backlog] = calls.filter { $0.holder == shortage.holder }.compactMap { $0.backlog(chargedAtMost: allowed) }
    var surplus = Backlog.surplus(of: own, allowed: allowed, at: level)
    if let holder = shortage.holder, !surplus.isEmpty {
      if level >= .overloaded { overload.withShortage(of: .memory) { $0.notePayment(by: holder, at: now) } }
    } else if shortage.payer(at: now) == nil {
      let all: [Backlog] = calls.compactMap { $0.backlog(chargedAtMost: allowed) }
      surplus = Backlog.surplus(of: all, allowed: allowed, at: shortage.holder == nil ? level : min(level, .strained))
    }
    for backlog in surplus { backlog.drop() }
    worker.counters.streamsDropped += UInt64(surplus.count)
    return !surplus.isEmpty
  }

  private func ownShare(of amount: Int) -> Int { (amount + worker.group.count - 1) / worker.group.count }

  private func holder(of resource: Resource) -> Holder? { overload.withShortage(of: resource) { $0.holder } ?? nil }

  private func report(_ resource: Resource, heldBy holder: Holder?) {
    if let news = overload.report(resource, heldBy: holder, at: now) { worker.state.options.ranShort?(news) }
  }

  // MARK: The host

  private func measureMemory() -> OverloadManager.Level {
    let resident = MemoryGauge.residentBytes()
    let room = worker.state.options.overload.memoryBytes / 100 * OverloadLimits.strainPercent - resident
    let used = resident + sockets.bytes(within: room, clock: EventLoop.monotonicNow)
    return overload.measured(memoryBytes: used, groupPercent: MemoryGauge.fullestGroup())
  }

  /// Monitors memory and file descriptors. One worker thread does this for the whole node.
  func watchHost() {
    overload.use(worker.state.options.overload)
    if overload.files.measure().excess > 0 { noteShortage(of: .files) }
    if measureMemory() > .normal { noteShortage(of: .memory) }
    var interval = overload.connectionCount == 0 ? OverloadLimits.restingInterval : OverloadLimits.interval
    if overload.isShort {
      // This keeps the node's readiness current while no client comes.
      _ = acceptance()
      if overload.shortResources.contains(.memory) { interval = OverloadLimits.strainedInterval }
    }
    worker.loop.schedule(after: interval) { [worker] in worker.shedder.watchHost() }
  }
}
