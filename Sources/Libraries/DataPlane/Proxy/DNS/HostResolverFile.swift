import Networking
import Synchronization
import Traffic

/// The host's resolv.conf, kept current by the resolver's thread so that no worker waits for the disk.
final class HostResolverFile: Sendable {
  private static let path: String = "/etc/resolv.conf"
  private static let interval: Duration = .seconds(1)

  private let known: Mutex<(content: NameForwarder.Host, stamp: FileStamp?)> = Mutex((NameForwarder.Host(), nil))

  init() { read() }

  var content: NameForwarder.Host { known.withLock { $0.content } }

  /// Starts watching the file. Call it on the resolver's event loop.
  func follow(on loop: EventLoop) {
    loop.schedule(after: Self.interval) { [self] in
      read()
      follow(on: loop)
    }
  }

  private func read() {
    let stamp = FileStamp(path: Self.path)
    guard stamp != known.withLock({ $0.stamp }) else { return }
    let lines = KernelText.read(Self.path) { $0.lines(after: "") }
    let hostname = KernelText.read("/proc/sys/kernel/hostname", isShort: true) { $0.line(after: "") }
    let file = ResolverConfiguration(lines.joined(separator: "\n"), hostname: hostname ?? "")
    let addresses = file.servers.compactMap { IPAddress($0) }
    // If no name server is listed, the local host is queried (resolv.conf(5)).
    let servers = (addresses.isEmpty ? [.loopback] : addresses).map { SocketAddress.ip($0, port: NameForwarder.port) }
    // A file that could not be opened is tried again.
    known.withLock {
      $0 = (NameForwarder.Host(servers: servers, searchDomains: file.searchDomains), lines.isEmpty ? nil : stamp)
    }
  }
}
