import Networking
import Primitives

extension Exchange {
  /// The authority of an HTTP/1.0 request without `Host`: the address that its client has called (RFC 9112 3.3). Nil at an
  /// outbound port, whose address names no destination.
  var impliedAuthority: [UInt8]? {
    if let called = caller.destination {
      return Self.authority(String(decoding: called.host, as: UTF8.self), called.port)
    }
    guard let port = peers.inbound?.port ?? (isGateway ? caller.localAddress.port : nil) else { return nil }
    let serverName = isGateway ? caller.tls?.serverName : nil
    return Self.authority(serverName ?? caller.localAddress.ip?.unmapped.description ?? "localhost", port)
  }

  private static func authority(_ host: String, _ port: UInt16) -> [UInt8] {
    let name = AddressForm.unbracketed(host)
    return (name.contains(":") ? "[\(name)]:\(port)" : "\(name):\(port)").utf8.map(ASCII.lowercased)
  }
}
