import Networking

/// Where a connection leaves from, so that its server sees the caller as it would without the mesh.
struct CallOrigin {
  /// Stands for the caller's own network; see `ListeningPort.network`.
  var network: IPAddress?
  /// The caller's address in that network, or on the host.
  var source: IPAddress?

  static var node: CallOrigin { CallOrigin() }

  func source(for server: SocketAddress) -> IPAddress? {
    guard let source, let ip = server.ip, ip.isV6 == source.isV6, !ip.isLoopback else { return nil }
    return source
  }
}

extension DownstreamConnectionInfo {
  /// - Parameter isPassedThrough: the caller has chosen the address, so the call leaves from its own network. Other calls of a
  ///   container leave from the host.
  func origin(isPassedThrough: Bool) -> CallOrigin {
    guard port.isInContainer else { return CallOrigin(source: ownAddress) }
    return isPassedThrough ? CallOrigin(network: port.network, source: isToVirtualAddress ? nil : ownAddress) : .node
  }

  private var isToVirtualAddress: Bool { localAddress.ip?.isVirtual == true }
}
