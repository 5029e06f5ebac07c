import CLinux
import Glibc

/// The systemd notification and socket-passing protocols (sd_notify(3), sd_listen_fds(3)).
public enum ServiceManager {
  /// nil when no service manager listens to this process.
  private static let address = environment("NOTIFY_SOCKET").map { SocketAddress.unix(path: $0) }
  private static let firstPassedDescriptor: Int32 = 3

  /// Sends assignments such as `READY=1`. Without a service manager it does nothing.
  public static func notify(_ assignments: String..., descriptor: Int32? = nil) {
    guard let address, let socket = try? Socket.datagrams(to: address) else { return }
    let message = Array(assignments.joined(separator: "\n").utf8)
    let descriptors = descriptor.map { [$0] } ?? []
    // The manager's queue is short, and a node that starts stores many sockets at once.
    var writable = pollfd(fd: socket.descriptor, events: Int16(POLLOUT), revents: 0)
    while cl_send_descriptors(socket.descriptor, message, message.count, descriptors, Int32(descriptors.count)) == -EAGAIN {
      guard poll(&writable, 1, SocketLimits.serviceManagerTimeoutMilliseconds) > 0 else { return }
    }
  }

  /// The descriptors that this process was started with, by name.
  public static func passedDescriptors() -> [String: Int32] {
    guard environment("LISTEN_PID") == "\(getpid())", let names = environment("LISTEN_FDNAMES") else { return [:] }
    var passed: [String: Int32] = [:]
    for (label, descriptor) in zip(names.split(separator: ":", omittingEmptySubsequences: false), firstPassedDescriptor...) {
      guard fcntl(descriptor, F_SETFD, FD_CLOEXEC) == 0 else { continue }
      let name = StoredSocket.name(of: descriptor).flatMap { StoredSocket.alias(of: $0) == String(label) ? $0 : nil }
      if let older = passed.updateValue(descriptor, forKey: name ?? String(label)) { close(older) }
    }
    return passed
  }

  private static func environment(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }
}
