import MeshObjects

/// The values of options that were not given. The help and the code that reads an option both take them from here.
enum OptionDefault {
  static let namespace: String = "default"
  static let output: OutputFormat = .table

  static let changeTimeout: Duration = .seconds(10)
  static let readyTimeout: Duration = .seconds(30)
  static let certificateTimeout: Duration = .seconds(180)
  static let maintenanceTimeout: Duration = .seconds(300)

  static let version: String = "v1"
  static let portProtocol: String = "http"
  static let weight: UInt64 = 1
  static let stopTimeout: Duration = .seconds(10)

  static let tokenLifetime: Duration = .seconds(3600)
  static let tokenUses: UInt64 = 1

  static let kubeconfigFile: String = "mesh.kubeconfig"
  static let kubeconfigRole: String = "admin"
  static let kubeconfigLifetime: Duration = .seconds(3600)
  static let embeddedLifetime: Duration = .seconds(24 * 3600)

  static let failureThreshold: Finding.Severity = .error
  static let outputThreshold: Finding.Severity = .info
  static let secretType: String = "Opaque"

  static let demoRate: UInt64 = 5
  static let demoRestart: Duration = .seconds(10)
}

extension Duration {
  /// Its whole seconds as a user would type them, such as `30s`, `2m` or `24h`.
  var asOption: String {
    let seconds = components.seconds
    if seconds.isMultiple(of: 3600) { return "\(seconds / 3600)h" }
    if seconds.isMultiple(of: 60) { return "\(seconds / 60)m" }
    return "\(seconds)s"
  }
}
