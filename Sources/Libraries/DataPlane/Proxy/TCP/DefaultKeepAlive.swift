import CLinux
import Glibc

/// The node's own TCP keepalives, which give way to an operator's `tcpKeepalive`.
enum DefaultKeepAlive {
  /// False for a socket that has keepalives already, and stays as it is.
  @discardableResult static func start(on descriptor: Int32, after seconds: Int32, interval: Int32) -> Bool {
    var isOn = Int32(0)
    var size = socklen_t(MemoryLayout<Int32>.size)
    guard getsockopt(descriptor, SOL_SOCKET, SO_KEEPALIVE, &isOn, &size) == 0, isOn == 0 else { return false }
    return cl_set_keep_alive(descriptor, seconds, interval, 0) >= 0
  }

  static func start(onIdle descriptor: Int32) {
    start(on: descriptor, after: ProxyLimits.idleKeepAliveSeconds, interval: ProxyLimits.idleKeepAliveSeconds)
  }

  static func start(onHalfClosed descriptor: Int32) {
    start(on: descriptor, after: ProxyLimits.halfCloseKeepAliveSeconds, interval: ProxyLimits.halfCloseKeepAliveSeconds)
  }
}
