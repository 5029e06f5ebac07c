import MeshCompiler
import Proxy
import SnapshotModel

extension SnapshotPublisher {
  /// How listeners are laid out on this node.
  public struct Layout: Sendable {
    public var settings: MeshSettings
    public var meshPort: UInt16
    public var options: ProxyOptions
    /// Derives the proxy's options from the access log settings in the mesh configuration.
    public var logging: @Sendable (AccessLog, ProxyOptions) -> ProxyOptions

    public init(
      settings: MeshSettings, meshPort: UInt16, options: ProxyOptions,
      logging: @escaping @Sendable (AccessLog, ProxyOptions) -> ProxyOptions = { $1 }
    ) {
      self.settings = settings
      self.meshPort = meshPort
      self.options = options
      self.logging = logging
    }

    func options(for settings: SnapshotSettings) -> ProxyOptions {
      settings.accessLog.map { logging($0, options) } ?? options
    }
  }
}
