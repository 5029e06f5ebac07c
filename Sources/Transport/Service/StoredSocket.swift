import Glibc
import Primitives

/// How bound sockets are named in the descriptor store: type, address and inode, as several sockets may share an address.
public enum StoredSocket: String, CaseIterable, Sendable {
  case stream, datagram

  /// Sockets of the previous process at this address that have not been taken.
  public func inheritedCount(at address: SocketAddress) -> Int {
    DescriptorStore.shared.inheritedNames(withPrefix: prefix(for: address)).count
  }

  /// Closes the inherited sockets that nothing has taken: their clients would wait for ever.
  public static func closeUnclaimed() {
    for type in allCases {
      DescriptorStore.shared.inheritedNames(withPrefix: "\(type.rawValue)-").forEach(DescriptorStore.shared.remove)
    }
  }

  func take(at address: SocketAddress) -> (descriptor: Int32, name: String)? {
    // Nobody can connect to a Unix socket whose file was deleted.
    if case .unix(let path) = address, !address.isAbstract, access(path, F_OK) != 0 { return nil }
    for name in DescriptorStore.shared.inheritedNames(withPrefix: prefix(for: address)) {
      guard let descriptor = DescriptorStore.shared.take(name) else { continue }
      // systemd makes the sockets that it passes blocking.
      _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
      return (descriptor, name)
    }
    return nil
  }

  /// Returns the name; nil for a port of the kernel's choice, which no later process asks for.
  func keep(_ descriptor: Int32, at address: SocketAddress) -> String? {
    var status = stat()
    guard address.port != 0, fstat(descriptor, &status) == 0 else { return nil }
    let name = "\(prefix(for: address))\(status.st_ino)"
    DescriptorStore.shared.keep(descriptor, as: name)
    return name
  }

  private func prefix(for address: SocketAddress) -> String {
    switch address {
    case .ip(let ip, let port): "\(rawValue)-\(hexString(ip.bytes)).\(port)-"
    case .unix(let path): "\(rawValue)-\(hexString(Array(path.utf8)))-"
    }
  }
}
