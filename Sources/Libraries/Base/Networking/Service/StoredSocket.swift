import CLinux
import Glibc
import Primitives

/// How bound sockets are named in the descriptor store: type, address and inode, as several sockets may share an address.
/// For example, `stream-7f000001.8080-41235` listens at 127.0.0.1:8080 and has the inode 41235.
public enum StoredSocket: String, CaseIterable, Sendable {
  case stream, datagram

  /// Returns the number of unclaimed sockets inherited from the previous process for this address.
  public func inheritedCount(at address: SocketAddress) -> Int {
    DescriptorStore.shared.inheritedNames(inGroup: prefix(for: address)).count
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
    for name in DescriptorStore.shared.inheritedNames(inGroup: prefix(for: address)) {
      guard let descriptor = DescriptorStore.shared.take(name) else { continue }
      // systemd makes the sockets that it passes blocking.
      _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
      return (descriptor, name)
    }
    return nil
  }

  /// Stores the socket and returns its name. Returns nil for an ephemeral port, which no later process would request.
  func keep(_ descriptor: Int32, at address: SocketAddress) -> String? {
    guard address.port != 0, let name = name(of: descriptor, at: address) else { return nil }
    DescriptorStore.shared.keep(descriptor, as: name)
    return name
  }

  /// Derives a bound socket's store name by querying the kernel.
  static func name(of descriptor: Int32) -> String? {
    var type: Int32 = 0
    var length = socklen_t(MemoryLayout<Int32>.size)
    guard getsockopt(descriptor, SOL_SOCKET, SO_TYPE, &type, &length) == 0,
      let address = Socket.address(descriptor, getsockname)
    else { return nil }
    return (type == Int32(SOCK_STREAM.rawValue) ? Self.stream : .datagram).name(of: descriptor, at: address)
  }

  /// Returns a short alias for a stored socket's name: its inode in at most seven characters. Nil for other names.
  static func alias(of name: String) -> String? {
    let parts = name.split(separator: "-")
    guard parts.count == 3, Self(rawValue: String(parts[0])) != nil else { return nil }
    return UInt64(parts[2]).map { String($0, radix: 36) }
  }

  private func name(of descriptor: Int32, at address: SocketAddress) -> String? {
    var status = stat()
    return fstat(descriptor, &status) == 0 ? "\(prefix(for: address))\(status.st_ino)" : nil
  }

  private func prefix(for address: SocketAddress) -> String {
    switch address {
    case .ip(let ip, let port): "\(rawValue)-\(hexString(ip.bytes)).\(port)-"
    case .unix(let path): "\(rawValue)-\(hexString(Array(path.utf8)))-"
    }
  }
}
