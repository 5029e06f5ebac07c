import Networking
import Traffic

/// Passes the DNS requests that are not the mesh's on to name servers. Confined to its worker.
final class NameForwarder {
  /// What the host's resolv.conf says.
  struct Host {
    var servers: [SocketAddress] = []
    var searchDomains: [String] = []
  }

  static let port: UInt16 = 53

  let conntrack = ConntrackTable()
  /// The requests in flight, by increasing sequence number.
  private var pending: [UInt64: ForwardedRequest] = [:]
  private var oldest: UInt64 = 0
  private var next: UInt64 = 0

  func host(_ worker: Worker) -> Host {
    if let listed = worker.state.options.nameServers {
      return Host(servers: listed.split(separator: ",").compactMap { try? SocketAddress(parsing: String($0)) })
    }
    return worker.shared.resolver.hostFile.content
  }

  /// - Parameters:
  ///   - asked: the application's own choice of a server, where that is known.
  ///   - network: the network of the container that asks. If it is set, only `asked` is queried, and never the host's servers.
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
