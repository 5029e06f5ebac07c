import HTTPCodec
import Primitives
import SnapshotModel

/// The headers by which a proxy tells an application who its client is, at a host that `expose` has published. Applications trust
/// them because the gateway is their peer, so nothing of them may come from a client.
struct ForwardedHeaders {
  let exchange: Exchange

  private static let prefixes: [[UInt8]] = ["x-forwarded", "forwarded", "x-envoy-"].map { Array($0.utf8) }
  /// What common frameworks read for the client's address, the scheme, the host and the path.
  private static let names: [[UInt8]] = [
    "x-real-ip", "x-client-ip", "client-ip", "true-client-ip", "x-true-client-ip", "x-cluster-client-ip", "cf-connecting-ip",
    "cf-connecting-ipv6", "cf-pseudo-ipv4", "fastly-client-ip", "fly-client-ip", "x-appengine-user-ip", "proxy-client-ip",
    "wl-proxy-client-ip", "x-originating-ip", "x-remote-ip", "x-remote-addr", "x-original-forwarded-for", "x-original-for",
    "x-scheme", "x-url-scheme", "x-original-proto", "front-end-https", "cf-visitor", "x-host", "x-original-host",
    "x-original-url", "x-original-uri", "x-rewrite-url",
  ].map { (name: String) in Array(name.utf8) }
  private static let realIP: HeaderName? = HeaderName("x-real-ip")
  /// `cdn-loop` (RFC 8586) detects forwarding loops, which `x-forwarded-for` cannot do once it is overwritten.
  private static let loop: HeaderName? = HeaderName("cdn-loop")
  private static let loopMark: [UInt8] = Array("mesh-node".utf8)

  /// Replaces the client's forwarding headers. `x-forwarded-for` and `x-forwarded-proto` are set later, as at any gateway.
  /// Returns false for a forwarding loop.
  @inline(never) func replace() -> Bool {
    guard exchange.manager.forwardedHops == nil, isExposed else { return true }
    // Keep `x-forwarded-client-cert`, which the mesh's own settings control.
    exchange.head.headers.removeAll { field, name in field.known != .forwardedClientCert && Self.isForwarded(name) }
    let authority: [UInt8] = exchange.head.headers.copy(exchange.head.authority)
    exchange.head.headers.add(Names.forwardedHost, authority)
    // Use the port from the request: behind NAT, the listener's port would be wrong in generated links.
    let port: UInt16 = exchange.head.port ?? (exchange.isHTTPS ? 443 : 80)
    if let name = Names.forwardedPort { exchange.head.headers.add(name, String(port)) }
    if let name = Self.realIP, let client = exchange.caller.forwardedFor { exchange.head.headers.add(name, client.value) }
    guard let name = Self.loop else { return true }
    let rounds: [UInt8] = exchange.head.headers.joined(name)
    exchange.head.headers.set(name, rounds.isEmpty ? Self.loopMark : rounds + Array(", ".utf8) + Self.loopMark)
    return !ForwardingLoop.isEvident(in: rounds, from: Self.loopMark)
  }

  private var isExposed: Bool {
    guard let gateway = exchange.caller.gateway(in: exchange.state),
      let hosts = exchange.snapshot.gateways[gateway].exposedHosts
    else { return false }
    let bytes: [UInt8] = exchange.head.headers.bytes
    return hosts.contains(bytes.span.extracting(exchange.head.host))
  }

  private static func isForwarded(_ name: Span<UInt8>) -> Bool {
    for prefix in prefixes where HeaderSpellings.begins(name, with: prefix) { return true }
    for whole in names where HeaderSpellings.areSame(name, whole) { return true }
    return false
  }
}
