/// The response to a request to open the dashboard.
public struct DashboardAccess: Codable, Sendable, Hashable {
  /// The dashboard's port, unless another program on the host uses it.
  public static let usualPort: UInt16 = 15022

  /// The URL includes a one-time login code.
  public var url: String
  public var address: String
  public var port: UInt16
  public var validSeconds: Int

  public init(url: String, address: String, port: UInt16, validSeconds: Int) {
    self.url = url
    self.address = address
    self.port = port
    self.validSeconds = validSeconds
  }
}
