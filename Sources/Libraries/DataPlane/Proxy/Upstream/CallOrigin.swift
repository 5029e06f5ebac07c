import Networking

/// Where a connection leaves from, so that its server sees the caller as it would without the mesh.
struct CallOrigin {
  /// The address that identifies the caller's container network; see `ListeningPort.network`.
  var network: IPAddress?
  /// The caller's address in that network, or on the host.
  var source: IPAddress?
  /// Set for a call to an application of this node, which no other program may get.
  var application: (any ApplicationOwnership)?

  static var node: CallOrigin { CallOrigin() }

  func source(for server: SocketAddress) -> IPAddress? {
    guard let source, let ip = server.ip, ip.isV6 == source.isV6, !ip.isLoopback else { return nil }
    return source
  }
}

extension CallOrigin {
  /// - Parameter isPassedThrough: the caller has chosen the address, so the call leaves from its own network. Other calls of a
  ///   container leave from the host.
  init(of caller: DownstreamConnectionInfo, isPassedThrough: Bool) {
    if !caller.port.isInContainer {
      self.init(source: caller.ownAddress)
    } else if isPassedThrough {
      self.init(network: caller.port.network, source: caller.localAddress.ip?.isVirtual == true ? nil : caller.ownAddress)
    } else {
      self.init()
    }
  }
}
