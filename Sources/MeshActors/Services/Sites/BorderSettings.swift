import Sites

/// A node's `border` in the cluster file.
public struct BorderSettings: Sendable, Hashable {
  /// Nil for a border that only dials.
  public var address: BorderAddress?
  /// Where a router leads the port of `address` to another one.
  public var port: UInt16?

  public init(address: BorderAddress?, port: UInt16?) { (self.address, self.port) = (address, port) }
}
