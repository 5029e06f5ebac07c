import Primitives

/// Where other sites dial a border: a name or an address, which need not be the host's own.
public struct BorderAddress: Sendable, Hashable, CustomStringConvertible {
  public let host: String
  public let port: UInt16

  /// `mesh.example:15443`, `192.0.2.7:15443` or `[2001:db8::7]:15443`.
  public init?(_ text: String) {
    guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[text.index(after: colon)...]), port > 0 else {
      return nil
    }
    let host: String = AddressForm.unbracketed(text[..<colon]).lowercased()
    let isName: Bool = host.split(separator: ".", omittingEmptySubsequences: false).allSatisfy {
      (try? DNSLabel(String($0))) != nil
    }
    guard host.utf8.count <= SiteLimits.hostBytesMax, isName || AddressForm.isAddress(host) else { return nil }
    let hasRightBrackets: Bool = AddressForm.isIPv6(host) == text.hasPrefix("[")
    let isUnspecifiedAddress: Bool = AddressForm.parse(host)?.allSatisfy { $0 == 0 } ?? false
    guard hasRightBrackets, !isUnspecifiedAddress else { return nil }
    self.host = AddressForm.canonical(host)
    self.port = port
  }

  public var description: String { AddressForm.hostPort(host, port) }
}
