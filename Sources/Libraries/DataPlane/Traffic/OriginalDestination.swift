import Primitives
import SnapshotModel

/// The host and port that a cluster without endpoints connects to: `PassthroughCluster`, and resolution NONE and DYNAMIC_DNS.
public struct OriginalDestination: Hashable, Sendable {
  /// A name or an address; empty when the client has named nothing that may be called.
  public var host: String
  public var port: UInt16

  /// If a route chose the cluster, the requested name must match the cluster's host, so that clients cannot reach other hosts.
  ///
  /// - Parameter isAtGateway: the client has called the gateway's address and port, so only the route knows the server's port.
  public init(host: String, port: UInt16, in cluster: Cluster, isAtGateway: Bool) {
    let isRouted = cluster.resolvesRequestedName || (isAtGateway && cluster.service != nil)
    self.host = !isRouted || Self.isWithin(cluster, Array(host.lowercased().utf8)) ? host : ""
    self.port = cluster.targetPort ?? (isRouted ? cluster.port : port)
  }

  public init(of request: TCPRequest, in cluster: Cluster, isAtGateway: Bool) {
    var host = request.host
    if isAtGateway || (cluster.resolvesRequestedName && !request.address.isEmpty) {
      let name = request.serverName ?? []
      host = Self.isWithin(cluster, name) ? name : []
    }
    self.init(host: String(decoding: host, as: UTF8.self), port: request.port, in: cluster, isAtGateway: isAtGateway)
  }

  private static func isWithin(_ cluster: Cluster, _ name: [UInt8]) -> Bool {
    name.allSatisfy { ASCII.isLowerAlphanumeric($0) || "-._".utf8.contains($0) }
      && ServerNamePattern(cluster.host).admits(name.last == UInt8(ascii: ".") ? name.dropLast() : name)
  }
}
