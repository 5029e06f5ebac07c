import Networking

extension Worker {
  /// Ends the connections between workloads of this node and those of nodes that the cluster has forgotten.
  func endConnections(ofAllBut nodes: KnownNodes) {
    connections.close { caller in
      guard caller.port.isMeshInbound, caller.tls?.isPeerForeign != true, let leaf = caller.tls?.peerChain.first else {
        return false
      }
      return !nodes.admit(leaf)
    }
    for connection in http2Upstreams.all where connection.key.isMesh && connection.route == nil {
      if let leaf = connection.tls?.peerChain.first, !nodes.admit(leaf) { connection.shutDown() }
    }
  }
}
