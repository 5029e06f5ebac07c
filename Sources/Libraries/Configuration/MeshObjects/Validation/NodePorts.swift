/// Ports that every node listens on for the mesh itself: nothing else may be opened there, or it would share what comes in.
public struct NodePorts: Sendable, Hashable {
  public var mesh: UInt16
  public var link: UInt16
  public var metrics: UInt16
  public var health: UInt16
  /// Workloads call by a port each, from here upwards.
  public var outboundFirst: UInt16
  /// How many of those are in use, on the node that has most workloads.
  public var outboundCount = 0

  public init(mesh: UInt16, link: UInt16, metrics: UInt16, health: UInt16, outboundFirst: UInt16) {
    self.mesh = mesh
    self.link = link
    self.metrics = metrics
    self.health = health
    self.outboundFirst = outboundFirst
  }

  /// Whether a server that binds this address listens on the nodes' own as well.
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
