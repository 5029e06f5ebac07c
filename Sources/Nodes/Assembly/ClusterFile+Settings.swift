import Admin
import Glibc
import NodeSetup
import Proxy

extension ClusterFile {
  /// The rights that the file gives to users of this host. A `viewerGroup` that the host lacks gives rights to nobody.
  var localUsers: LocalUsers {
    LocalUsers(
      grants: workloadUsers, viewerGroup: viewerGroup.flatMap { getgrnam($0)?.pointee.gr_gid },
      firstOutboundPort: ports.outboundFirst)
  }
}

extension NodeLimits {
  func apply(to options: inout ProxyOptions) {
    if let memoryMegabytes { options.overload.memoryBytes = memoryMegabytes << 20 }
    if let connections {
      options.overload.connections = connections
      options.overload.connectionsPerSource = min(options.overload.connectionsPerSource, max(32, connections / 2))
    }
    if let connectionsPerSource { options.overload.connectionsPerSource = connectionsPerSource }
    if let headerSeconds { options.headerTimeout = .seconds(headerSeconds) }
    if let handshakeSeconds { options.handshakeTimeout = .seconds(handshakeSeconds) }
    if let idleSeconds { options.idleTimeout = .seconds(idleSeconds) }
    if let streamIdleSeconds { options.streamIdleTimeout = .seconds(streamIdleSeconds) }
  }
}
