import Networking
import Primitives

extension ServiceManager {
  /// systemd's default timeout for a stop.
  private static let stopAllowance: Duration = .seconds(90)

  /// The unit's own timeout is short, because systemd also applies it to commands that hang after the node has ended.
  static func askForTimeToStop(drain: Duration = .zero) {
    notify("EXTEND_TIMEOUT_USEC=\(Int64((drain + stopAllowance).inMilliseconds * 1000))")
  }
}
