/// Which other nodes can connect to a port of this host. `attach` asks that.
public struct PortSurvey: Codable, Sendable {
  /// Each node tries all of them at once.
  public static let portsMax: Int = 16

  public let port: UInt16
  public let reachedFrom: [String]
  public let closedTo: [String]

  public init(port: UInt16, reachedFrom: [String], closedTo: [String]) {
    self.port = port
    self.reachedFrom = reachedFrom
    self.closedTo = closedTo
  }
}
