import CLinux
import Glibc
import Primitives

extension IPAddress {
  /// Resolves a name with the host's resolver.
  package static func lookUp(_ name: String) throws(NameError) -> [IPAddress] {
    var hints = addrinfo()
    hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
    var list: UnsafeMutablePointer<addrinfo>?
    let code = getaddrinfo(name, nil, &hints, &list)
    guard code == 0, let list else { throw NameError("\(name) does not resolve: \(String(cString: gai_strerror(code)))") }
    defer { freeaddrinfo(list) }
    return sequence(first: list.pointee) { $0.ai_next?.pointee }.compactMap { entry in
      var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
      getnameinfo(entry.ai_addr, entry.ai_addrlen, &text, socklen_t(NI_MAXHOST), nil, 0, NI_NUMERICHOST)
      let digits = text.map { UInt8(truncatingIfNeeded: $0) }.prefix { $0 != 0 && $0 != UInt8(ascii: "%") }
      return IPAddress(String(decoding: digits, as: UTF8.self))
    }
  }
}

extension SocketAddress {
  /// Resolves `HOST:PORT` to at least one address, and blocks meanwhile. A host name yields only addresses of `family`.
  package static func lookUp(_ text: String, family: Int32) throws(NameError) -> [SocketAddress] {
    let parts = text.split(separator: ":", omittingEmptySubsequences: false)
    guard parts.count == 2, IPAddress(parts[0]) == nil, let port = UInt16(parts[1]) else { return [try Self(parsing: text)] }
    let addresses = try IPAddress.lookUp(String(parts[0])).map { Self.ip($0, port: port) }.filter { $0.family == family }
    guard !addresses.isEmpty else { throw NameError("\(parts[0]) has no \(family == AF_INET ? "IPv4" : "IPv6") address") }
    return addresses
  }
}
