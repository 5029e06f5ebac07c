import CAres
import Glibc
import Networking
import Primitives

/// A c-ares channel, confined to one event loop. It checks the hosts file, then queries A and AAAA records together from the
/// servers that resolv.conf listed at its creation.
final class DNSChannel: EventHandler {
  private let loop: EventLoop
  private var channel: OpaquePointer?
  private var watched: [Int32: Registration] = [:]
  private var pending = 0
  /// Whether no lookup is in flight.
  var isIdle: Bool { pending == 0 }
  private var isTicking = false

  /// How often c-ares checks its timeouts while lookups are in flight.
  private static let tick: Duration = .milliseconds(50)

  init(loop: EventLoop, _ source: DNSServers) throws(SystemError) {
    self.loop = loop
    guard cares_succeeded(ares_library_init(ARES_LIB_INIT_ALL)) else {
      throw SystemError("start the resolver", code: ENOMEM)
    }
    var options = ares_options()
    options.sock_state_cb_data = Unmanaged.passUnretained(self).toOpaque()
    options.sock_state_cb = { data, descriptor, readable, writable in
      guard let data else { return }
      Unmanaged<DNSChannel>.fromOpaque(data).takeUnretainedValue().watch(descriptor, readable != 0 || writable != 0)
    }
    var mask = ARES_OPT_SOCK_STATE_CB
    var path: UnsafeMutablePointer<CChar>?
    defer { free(path) }
    if case .file(let file, let port) = source {
      path = strdup(file)
      options.resolvconf_path = path
      options.udp_port = port
      mask |= ARES_OPT_RESOLVCONF | ARES_OPT_UDP_PORT
    }
    guard cares_succeeded(cares_open(&channel, &options, Int32(mask))) else {
      throw SystemError("read the resolver's settings", code: EINVAL)
    }
    if case .listed(let servers) = source, !cares_succeeded(ares_set_servers_ports_csv(channel, servers)) {
      throw SystemError("use the name servers \(servers)", code: EINVAL)
    }
  }

  deinit { if let channel { ares_destroy(channel) } }

  private final class Query {
    let channel: DNSChannel
    let name: String
    let answer: (DNSAnswer) -> Void
    /// After an empty result, IPv4 and IPv6 are each queried again. This counts how many of the two queries have ended.
    var confirmed = 0
    /// Whether all of those queries were answered with "no such address".
    var isDenied = true
    /// The shortest negative TTL in their answers.
    var life: Duration?

    init(_ channel: DNSChannel, _ name: String, _ answer: @escaping (DNSAnswer) -> Void) {
      self.channel = channel
      self.name = name
      self.answer = answer
    }

    static func of(_ data: UnsafeMutableRawPointer?) -> Query? {
      data.map { Unmanaged<Query>.fromOpaque($0).takeRetainedValue() }
    }
  }

  /// Looks a name up; `answer` is called once, perhaps before this returns.
  func ask(_ name: String, _ answer: @escaping (DNSAnswer) -> Void) {
    pending += 1
    var hints = ares_addrinfo_hints()
    hints.ai_family = AF_UNSPEC
    hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
    ares_getaddrinfo(
      channel, name, nil, &hints,
      { data, status, _, result in
        defer { if let result { ares_freeaddrinfo(result) } }
        guard let query = Query.of(data) else { return }
        if cares_is_denied(status) { return query.channel.confirm(query) }
        query.channel.end(query, with: result.map(DNSChannel.answer) ?? DNSAnswer())
      }, Unmanaged.passRetained(Query(self, name, answer)).toOpaque())
    keepTime()
  }

  private func end(_ query: Query, with answer: DNSAnswer) {
    pending -= 1
    query.answer(answer)
  }

  // MARK: No addresses

  /// c-ares reports no addresses even if one family is empty and the other went unanswered, and it gives no negative TTL. So
  /// query each family separately.
  private func confirm(_ query: Query) {
    for isV6 in [Int32(0), 1] {
      cares_query(
        channel, query.name, isV6,
        { data, status, _, bytes, count in
          guard let query = Query.of(data) else { return }
          let isDenied = cares_is_denied(status)
          query.channel.confirmed(query, isDenied, seconds: isDenied ? cares_negative_seconds(bytes, count) : -1)
        }, Unmanaged.passRetained(query).toOpaque())
    }
  }

  /// Notes the outcome for one address family, and ends the query after the second.
  ///
  /// - Parameter seconds: the negative TTL; below zero if the answer has none.
  private func confirmed(_ query: Query, _ isDenied: Bool, seconds: Int) {
    query.confirmed += 1
    query.isDenied = query.isDenied && isDenied
    if seconds >= 0 { query.life = min(query.life ?? .seconds(seconds), .seconds(seconds)) }
    guard query.confirmed == 2 else { return }
    end(query, with: query.isDenied ? DNSAnswer(life: query.life, isNegative: true) : DNSAnswer())
  }

  // MARK: Driving c-ares

  private func watch(_ descriptor: Int32, _ isWanted: Bool) {
    if !isWanted {
      if let registration = watched.removeValue(forKey: descriptor) { loop.deregister(registration) }
    } else if watched[descriptor] == nil {
      // A descriptor that cannot be registered is polled on each timer tick instead.
      watched[descriptor] = try? loop.register(descriptor, self)
    }
  }

  func ready(_ readiness: Readiness) { process() }

  /// Reads and writes all sockets: there are few, and c-ares asks for no particular one.
  private func process() {
    guard let channel else { return }
    for descriptor in watched.keys.sorted() { ares_process_fd(channel, descriptor, descriptor) }
    if watched.isEmpty { ares_process_fd(channel, ARES_SOCKET_BAD, ARES_SOCKET_BAD) }
  }

  private func keepTime() {
    guard !isTicking, pending > 0 else { return }
    isTicking = true
    loop.schedule(after: Self.tick) { [weak self] in
      guard let self else { return }
      isTicking = false
      process()
      keepTime()
    }
  }

  // MARK: Answers

  private static func answer(_ result: UnsafeMutablePointer<ares_addrinfo>) -> DNSAnswer {
    var found: [IPAddress] = []
    var life: Int32?
    var next = result.pointee.nodes
    while let node = next, found.count < ProxyLimits.addressesPerName {
      if let address = address(node.pointee), !found.contains(address) {
        found.append(address)
        let ttl = node.pointee.ai_ttl
        if ttl > 0 { life = min(life ?? ttl, ttl) }
      }
      next = node.pointee.ai_next
    }
    // A CNAME may expire long before the addresses of its target do.
    var alias = life == nil ? nil : result.pointee.cnames
    while let name = alias {
      life = life.map { min($0, name.pointee.ttl) }
      alias = name.pointee.next
    }
    return DNSAnswer(addresses: interleaved(found), life: life.map { .seconds(Int64($0)) })
  }

  private static func address(_ node: ares_addrinfo_node) -> IPAddress? {
    var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
    guard getnameinfo(node.ai_addr, node.ai_addrlen, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST) == 0 else {
      return nil
    }
    return IPAddress(String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self))
  }

  /// Alternates between address families, starting with the one that the system prefers (RFC 8305, section 4).
  static func interleaved(_ addresses: [IPAddress]) -> [IPAddress] {
    guard let first = addresses.first else { return [] }
    let preferred = addresses.filter { $0.isV6 == first.isV6 }
    let others = addresses.filter { $0.isV6 != first.isV6 }
    var result: [IPAddress] = []
    for index in 0..<max(preferred.count, others.count) {
      if preferred.indices.contains(index) { result.append(preferred[index]) }
      if others.indices.contains(index) { result.append(others[index]) }
    }
    return result
  }
}
