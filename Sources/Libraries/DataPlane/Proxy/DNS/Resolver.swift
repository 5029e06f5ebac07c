import Networking
import Primitives
import Synchronization

/// Resolves names outside the mesh, on an event loop of its own.
///
/// Answers, including negative ones, are cached for their TTL, within a minimum and a maximum. After an answer expires, its
/// addresses are still served for a time while the new query is in flight, and also if that query gets no answer. An unanswered
/// query may be repeated after `ProxyLimits.unresolvedFor`.
final class Resolver: Sendable {
  typealias Answer = @Sendable ([IPAddress]) -> Void

  private struct Entry {
    /// The last addresses that the name resolved to.
    var addresses: [IPAddress] = []
    /// Whether the name no longer has any address.
    var isGone = false
    var expires = Instant.zero
    var isAsking = false
    var waiting: [Answer] = []

    func addresses(keepingLast: Bool) -> [IPAddress] { isGone && !keepingLast ? [] : addresses }
  }

  private let entries = Mutex<[String: Entry]>([:])
  /// Seconds to cache a response that has no TTL of its own (Istio, `dnsRefreshRate`).
  private let refreshSeconds = Atomic<Int64>(60)
  private let loop: EventLoop
  private let channel: LoopBound<DNSClient>
  let hostFile = HostResolverFile()

  init(_ servers: DNSServers = .ofThisHost) throws(SystemError) {
    loop = try EventLoop(name: "mesh-resolver")
    channel = LoopBound(try DNSClient(loop: loop, servers), on: loop)
    try loop.start()
    loop.post { [hostFile, loop] in hostFile.follow(on: loop) }
  }

  func stop() { loop.stop() }

  func refresh(every rate: Duration) { refreshSeconds.store(max(1, rate.components.seconds), ordering: .relaxed) }

  /// Returns the cached addresses, even stale ones while they are being refreshed. If there are none, it returns nil and calls `answer`
  /// on the resolver's thread. An empty list means that the name cannot be resolved.
  ///
  /// - Parameter keepingLast: a name that has no addresses any more keeps its last ones (Envoy, LOGICAL_DNS).
  func addresses(
    of name: String, now: Instant, keepingLast: Bool = false, answer: @escaping Answer
  ) -> [IPAddress]? {
    if let literal = IPAddress(name) { return [literal] }
    let (cached, mustAsk) = entries.withLock { entries -> ([IPAddress]?, Bool) in
      var entry = entries[name] ?? Entry()
      var lastGood = entry.addresses(keepingLast: keepingLast)
      if now < entry.expires { return (lastGood, false) }
      if !keepingLast, now - entry.expires > ProxyLimits.staleAddressesServedFor { lastGood = [] }
      if entries[name] == nil, entries.count >= ProxyLimits.resolvedNames { Self.makeRoom(&entries) }
      let mustAsk = !entry.isAsking
      entry.isAsking = true
      // A stale answer serves at once while a new one is fetched.
      if lastGood.isEmpty { entry.waiting.append(answer) }
      entries[name] = entry
      return (lastGood.isEmpty ? nil : lastGood, mustAsk)
    }
    if mustAsk { loop.post { self.channel.value.ask(name) { self.take($0, for: name) } } }
    return cached
  }

  /// Looks a name up now. `answer` is called on the resolver's thread with what was found, and when to ask again.
  func ask(_ name: String, answer: @escaping @Sendable (DNSAnswer, _ life: Duration) -> Void) {
    loop.post {
      self.channel.value.ask(name) { found in
        self.take(found, for: name)
        answer(found, self.life(of: found))
      }
    }
  }

  /// Calls `body` on the resolver's thread after a time.
  func after(_ time: Duration, _ body: @escaping @Sendable () -> Void) {
    let loop = loop
    loop.post { loop.schedule(after: time, body) }
  }

  /// Evicts the quarter of the names that expire first, except those with a lookup in flight.
  private static func makeRoom(_ entries: inout [String: Entry]) {
    let idle = entries.filter { !$0.value.isAsking }.sorted { ($0.value.expires, $0.key) < ($1.value.expires, $1.key) }
    for (name, _) in idle.prefix(max(1, ProxyLimits.resolvedNames / 4)) { entries[name] = nil }
  }

  private func take(_ found: DNSAnswer, for name: String) {
    let (addresses, waiting) = entries.withLock { entries -> ([IPAddress], [Answer]) in
      if entries[name] == nil, entries.count >= ProxyLimits.resolvedNames { Self.makeRoom(&entries) }
      var entry = entries[name] ?? Entry()
      if found.isAnswered { entry.isGone = found.isNegative }
      if !found.addresses.isEmpty { entry.addresses = found.addresses }
      entry.expires = EventLoop.monotonicNow() + life(of: found)
      entry.isAsking = false
      let waiting = entry.waiting
      entry.waiting = []
      entries[name] = entry
      return (entry.addresses(keepingLast: false), waiting)
    }
    for answer in waiting { answer(addresses) }
  }

  private func life(of answer: DNSAnswer) -> Duration {
    guard answer.isAnswered else { return ProxyLimits.unresolvedFor }
    let refresh = Duration.seconds(refreshSeconds.load(ordering: .relaxed))
    let life = max(answer.life ?? refresh, ProxyLimits.resolvedForMin)
    // Cap the negative TTL: zones set it to hours, but a name that reappears should resolve soon.
    return min(life, answer.isNegative ? refresh : ProxyLimits.resolvedForMax)
  }
}
