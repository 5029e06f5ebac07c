import HTTPCodec
import Networking
import Primitives

/// The headers by which a gateway tells an application who its client is. Applications trust them because the gateway is their
/// peer, so nothing of them may come from a client. They are written once for all requests of a connection to one authority.
final class ForwardedHeaders {
  private var block = HeaderBlock()
  /// Where the authority stands in `block`.
  private var authority: Range<Int> = 0..<0

  private static let prefixes: [[UInt8]] = ["x-forwarded", "forwarded", "x-envoy-"].map { Array($0.utf8) }
  /// What common frameworks read for the client's address, the scheme, the host and the path. `replace` knows their first letters.
  private static let names: [[UInt8]] = [
    "x-real-ip", "x-client-ip", "client-ip", "true-client-ip", "x-true-client-ip", "x-cluster-client-ip", "cf-connecting-ip",
    "cf-connecting-ipv6", "cf-pseudo-ipv4", "fastly-client-ip", "fly-client-ip", "x-appengine-user-ip", "proxy-client-ip",
    "wl-proxy-client-ip", "x-originating-ip", "x-remote-ip", "x-remote-addr", "x-original-forwarded-for", "x-original-for",
    "x-scheme", "x-url-scheme", "x-original-proto", "front-end-https", "cf-visitor", "x-host", "x-original-host",
    "x-original-url", "x-original-uri", "x-rewrite-url",
  ].map { (name: String) in Array(name.utf8) }
  private static let namesByLength: [[[UInt8]]] = (0...(names.map(\.count).max() ?? 0)).map { length in
    names.filter { $0.count == length }
  }
  private static let realIP: HeaderName? = HeaderName("x-real-ip")
  /// `cdn-loop` (RFC 8586) detects forwarding loops, which `x-forwarded-for` cannot do once it is overwritten.
  private static let loop: HeaderName? = HeaderName("cdn-loop")
  private static let loopMark: [UInt8] = Array("mesh-node".utf8)

  private init(of exchange: Exchange) {
    let caller: DownstreamConnectionInfo = exchange.caller
    block.reserveUsualCapacity()
    let client: [UInt8]? = caller.address.ip.map { Array($0.description.utf8) }
    if let client { block.add(Names.forwardedFor, client) }
    block.add(caller.isTLS ? Names.forwardedHTTPS : Names.forwardedHTTP)
    block.add(Names.forwardedHost, exchange.head.headers.copy(exchange.head.authority))
    authority = block.value(.forwardedHost) ?? 0..<0
    // Use the port from the request: behind NAT, the listener's port would be wrong in generated links.
    if let name = Names.forwardedPort { block.set(name, number: UInt64(exchange.head.port ?? (caller.isTLS ? 443 : 80))) }
    if let client, let name = Self.realIP { block.add(name, client) }
    if client != nil, let name = Names.externalAddress { block.add(name, caller.hostText) }
    if let name = Self.loop { block.add(name, Self.loopMark) }
  }

  /// Replaces the client's forwarding headers. Returns false for a forwarding loop.
  static func replace(in exchange: Exchange) -> Bool {
    var mayHaveLoop = false
    exchange.head.headers.removeAll { field, name in
      // Most names are ruled out by their first letter. The mesh's own settings control `x-forwarded-client-cert`.
      switch ASCII.lowercased(name[0]) {
      case UInt8(ascii: "x"): return field.known != .forwardedClientCert && isForwarded(name)
      case UInt8(ascii: "c"), UInt8(ascii: "f"), UInt8(ascii: "p"), UInt8(ascii: "t"), UInt8(ascii: "w"):
        guard field.known == .other else { return false }
        if field.hash == loop?.hash { mayHaveLoop = true }
        return isForwarded(name)
      default: return false
      }
    }
    guard mayHaveLoop, let name = loop else {
      exchange.head.headers.add(contentsOf: prepared(for: exchange).block)
      return true
    }
    let rounds: [UInt8] = exchange.head.headers.joined(name)
    exchange.head.headers.add(contentsOf: prepared(for: exchange).block)
    exchange.head.headers.set(name, exchange.head.headers.joined(name))
    return !ForwardingLoop.isEvident(in: rounds, from: loopMark)
  }

  private static func prepared(for exchange: Exchange) -> ForwardedHeaders {
    let cache: DownstreamCache = exchange.caller.cache
    if let known = cache.forwardedHeaders {
      let (own, sent) = (known.block.bytes, exchange.head.headers.bytes)
      if Bytes.equal(own.span.extracting(known.authority), sent.span.extracting(exchange.head.authority)) { return known }
    }
    let made = ForwardedHeaders(of: exchange)
    cache.forwardedHeaders = made
    return made
  }

  private static func isForwarded(_ name: Span<UInt8>) -> Bool {
    for prefix in prefixes where HeaderSpellings.begins(name, with: prefix) { return true }
    guard name.count < namesByLength.count else { return false }
    for whole in namesByLength[name.count] where HeaderSpellings.areSame(name, whole) { return true }
    return false
  }
}
