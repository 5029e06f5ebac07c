import Glibc
import Networking
import Primitives

/// The TCP ports on which programs of this host take connections, as the kernel lists them.
struct ListeningSockets {
  private(set) var addresses: Set<SocketAddress> = []
  /// The users that listen, by port.
  private(set) var owners: [UInt16: Set<uid_t>] = [:]
  private static let ownerColumn = 7

  static var ofThisHost: ListeningSockets {
    var sockets = ListeningSockets()
    for path in ["/proc/net/tcp", "/proc/net/tcp6"] { sockets.add(listeners(in: path)) }
    return sockets
  }

  /// The kernel lists listening sockets first. Hundreds of thousands of connections may follow, and are not read.
  private static func listeners(in path: String) -> [UInt8] {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return [] }
    defer { close(descriptor) }
    var text: [UInt8] = []
    var part = [UInt8](repeating: 0, count: 16 * 1024)
    while text.count < AdminLimits.socketListBytesMax {
      let count = read(descriptor, &part, part.count)
      guard count > 0 else { break }
      text += part[..<count]
      let last = text.split(separator: 0x0A).dropFirst().last { $0.count > 100 }
      if let last, Self.listener(last) == nil { break }
    }
    return text
  }

  /// Takes the lines of such a file.
  mutating func add(_ text: [UInt8]) {
    for line in text.split(separator: 0x0A).dropFirst() {
      guard let address = Self.listener(line), let port = address.port else { continue }
      addresses.insert(address)
      let owner = line.split(separator: 0x20).dropFirst(Self.ownerColumn).first.flatMap { parseDecimal($0) }
      owners[port, default: []].insert(uid_t(clamping: owner ?? 0))
    }
  }

  /// `  0: 0100007F:1F90 00000000:0000 0A …`: an address in words of the host's byte order, and the state LISTEN.
  private static func listener(_ line: ArraySlice<UInt8>) -> SocketAddress? {
    let fields = line.split(separator: 0x20, maxSplits: 4)
    guard fields.count > 3, fields[3].elementsEqual("0A".utf8) else { return nil }
    let parts = fields[1].split(separator: 0x3A)
    guard parts.count == 2, let port = UInt16(String(decoding: parts[1], as: UTF8.self), radix: 16) else { return nil }
    var bytes: [UInt8] = []
    for start in stride(from: parts[0].startIndex, to: parts[0].endIndex, by: 8) {
      let digits = parts[0][start..<min(start + 8, parts[0].endIndex)]
      guard let word = UInt32(String(decoding: digits, as: UTF8.self), radix: 16) else { return nil }
      withUnsafeBytes(of: word) { bytes += $0 }
    }
    return IPAddress(bytes: bytes).map { .ip($0.unmapped, port: port) }
  }

  /// The address at which other hosts reach the application at `address`; nil when only programs of this host do, or nothing
  /// listens there.
  ///
  /// - Parameter own: the node's own listening addresses.
  func reachable(_ address: IPAddress, port: UInt16, besides own: Set<SocketAddress>) -> SocketAddress? {
    let everywhere = [IPAddress.any, .v6(high: 0, low: 0)].map { SocketAddress.ip($0, port: port) }
    let places = everywhere + (address.isLoopback ? [] : [.ip(address.unmapped, port: port)])
    return places.first { addresses.contains($0) && !own.contains($0) }
  }
}
