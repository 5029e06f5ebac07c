/// A node's `border` in the cluster file.
public struct BorderSettings: Sendable, Hashable {
  /// The address at which other sites reach this border; nil if it only dials.
  public var address: BorderAddress?
  /// The port to listen on, if a router forwards the port of `address` to another one.
  public var port: UInt16?

  public init(address: BorderAddress?, port: UInt16?) {
    self.address = address
    self.port = port
  }
}
