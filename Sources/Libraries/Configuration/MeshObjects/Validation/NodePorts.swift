/// The ports that every node reserves for the mesh. Another listener on one would receive part of the mesh's traffic.
public struct NodePorts: Sendable, Hashable {
  public var mesh: UInt16
  public var link: UInt16
  public var metrics: UInt16
  public var health: UInt16
  /// The first outbound port. Each workload has its own, counting up from here.
  public var outboundFirst: UInt16
  /// The number of outbound ports in use on the node with the most workloads.
  public var outboundCount = 0

  public init(mesh: UInt16, link: UInt16, metrics: UInt16, health: UInt16, outboundFirst: UInt16) {
    self.mesh = mesh
    self.link = link
    self.metrics = metrics
    self.health = health
    self.outboundFirst = outboundFirst
  }

  /// Whether `bind` is a wildcard address, which includes the node's own address.
  package static func isEveryAddress(_ bind: String?) -> Bool { bind == "0.0.0.0" || bind == "::" }

  /// What a port is for; nil when it is free.
  public func owner(of port: UInt16) -> String? {
    switch port {
    case mesh: "the mesh port, by which nodes call each other's workloads"
    case link: "the port of the links between nodes"
    case metrics: "the port of the nodes' metrics"
    case health: "the port of the nodes' health"
    default:
      port >= outboundFirst && Int(port) < Int(outboundFirst) + outboundCount ? "a port by which workloads call others" : nil
    }
  }
}
