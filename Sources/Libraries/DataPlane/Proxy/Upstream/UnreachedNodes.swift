import Synchronization

/// The mesh ports to which the workers could not connect.
public final class UnreachedNodes: Sendable {
  private let addresses: Mutex<Set<String>> = Mutex([])

  func note(_ address: String) { addresses.withLock { _ = $0.insert(address) } }

  /// Those since the last call, as `host:port`.
  public func take() -> Set<String> { addresses.withLock { exchange(&$0, with: []) } }
}
