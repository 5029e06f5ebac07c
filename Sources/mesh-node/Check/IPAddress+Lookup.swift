import CLinux
import Glibc
import Networking

extension IPAddress {
  /// As the host's resolver has it.
  static func lookUp(_ name: String) throws(CommandFailure) -> [IPAddress] {
    var hints = addrinfo()
    hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
    var list: UnsafeMutablePointer<addrinfo>?
    let code = getaddrinfo(name, nil, &hints, &list)
    guard code == 0, let list else { throw CommandFailure("\(name) does not resolve: \(String(cString: gai_strerror(code)))") }
    defer { freeaddrinfo(list) }
    return sequence(first: list.pointee) { $0.ai_next?.pointee }.compactMap { entry in
      var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
      getnameinfo(entry.ai_addr, entry.ai_addrlen, &text, socklen_t(NI_MAXHOST), nil, 0, NI_NUMERICHOST)
      let digits = text.map { UInt8(truncatingIfNeeded: $0) }.prefix { $0 != 0 && $0 != UInt8(ascii: "%") }
      return IPAddress(String(decoding: digits, as: UTF8.self))
    }
  }
}
