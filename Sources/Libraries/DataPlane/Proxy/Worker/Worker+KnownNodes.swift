import Networking

extension Worker {
  /// Ends the connections between workloads of this node and those of nodes that the cluster has forgotten.
  func endConnections(ofAllBut nodes: KnownNodes) {
    for connection in Array(clientConnections)
    where connection.caller.port.isMeshInbound && connection.caller.tls?.isPeerForeign != true {
      if let leaf = connection.caller.tls?.peerChain.first, !nodes.admit(leaf) { connection.close() }
    }
    for connection in http2Upstreams.all where connection.key.isMesh && connection.route == nil {
      if let leaf = connection.tls?.peerChain.first, !nodes.admit(leaf) { connection.shutDown() }
    }
  }
}
