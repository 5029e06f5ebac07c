import Networking
import Primitives
import Traffic

/// Passes the DNS requests that are not the mesh's on to name servers. Confined to its worker.
final class NameForwarder {
  /// What the host's resolv.conf says.
  struct Host {
    var servers: [SocketAddress] = []
    var searchDomains: [String] = []
  }

  static let port: UInt16 = 53
  private static let path = "/etc/resolv.conf"

  let conntrack = ConntrackTable()
  private var host = Host()
  private var stamp: FileStamp?
  private var lookAgainAt = Instant.zero
  /// By their numbers, which rise.
  private var pending: [UInt64: ForwardedRequest] = [:]
  private var (oldest, next): (UInt64, UInt64) = (0, 0)

  func host(_ worker: Worker) -> Host {
    if let listed = worker.state.options.nameServers {
      return Host(servers: listed.split(separator: ",").compactMap { try? SocketAddress(parsing: String($0)) })
    }
    guard worker.loop.now >= lookAgainAt else { return host }
    lookAgainAt = worker.loop.now + .seconds(1)
    let present = FileStamp(path: Self.path)
    if present == stamp { return host }
    stamp = present
    let lines = KernelText.read(Self.path) { $0.lines(after: "") }
    let hostname = KernelText.read("/proc/sys/kernel/hostname", isShort: true) { $0.line(after: "") }
    let file = ResolverConfiguration(lines.joined(separator: "\n"), hostname: hostname ?? "")
    let addresses = file.servers.compactMap { IPAddress($0) }
    // Without any the host itself is asked (resolv.conf(5)).
    let servers = (addresses.isEmpty ? [.loopback] : addresses).map { SocketAddress.ip($0, port: Self.port) }
    host = Host(servers: servers, searchDomains: file.searchDomains)
    return host
  }

  /// - Parameters:
  ///   - asked: the application's own choice of a server, where that is known.
  ///   - network: of a container, which then gets the answer of that server or none.
  func forward(
    _ request: [UInt8], isDatagram: Bool, to asked: SocketAddress?, from network: PrivateNetwork? = nil,
    within limit: Duration = NameLimits.forwardedTimeout, _ worker: Worker, then: @escaping NameResponder.Send
  ) {
    if pending.count >= NameLimits.forwardedMax { pending[oldest]?.giveUp() }
    let number = next
    next += 1
    let others = network != nil ? [] : host(worker).servers.filter { $0 != asked }
    let forwarded = ForwardedRequest(request, isDatagram: isDatagram, from: network, worker) { [self] response, isLast in
      if isLast { pending[number] = nil }
      while oldest < next, pending[oldest] == nil { oldest += 1 }
      then(response, isLast)
    }
    pending[number] = forwarded
    forwarded.start(at: asked, others: others, within: limit)
  }
}
