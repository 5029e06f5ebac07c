import AdminProtocol
import HTTPCodec
import Networking
import Primitives
import Traffic

/// The request that `explain` is asked about, as the parser of real requests reads it.
struct ExplainTarget {
  var head: RequestHead
  let isHTTPS: Bool
  let isUDP: Bool
  /// Whether the call is not parsed as HTTP: TCP, TLS that no gateway terminates, or a captured non-HTTP port.
  var isOpaque: Bool
  /// In lower case, without port.
  let host: String
  let port: UInt16
  /// The passthrough destination, if no service matches.
  var passedTo: SocketAddress?

  /// - Parameter ports: looks up the ports of a host. The error lists them if the URL needs a port and has none.
  init(_ request: ExplainRequest, options: RequestParser.Options = .init(), ports: (String) -> ServicePorts? = { _ in nil })
    throws
  {
    var rest = request.url.prefix { $0 != "#" }
    var scheme = "http"
    if let end = rest.firstRange(of: "://") {
      scheme = rest[..<end.lowerBound].lowercased()
      rest = rest[end.upperBound...]
    }
    guard ["http", "https", "tcp", "udp"].contains(scheme) else {
      throw AdminFailure.invalid("'\(scheme)' is not a scheme that the mesh knows: use http, https, tcp or udp")
    }
    isHTTPS = scheme == "https"
    isUDP = scheme == "udp"
    isOpaque = scheme == "tcp" || isUDP || (isHTTPS && request.gatewayPort == nil)
    let authority = rest.prefix { $0 != "/" && $0 != "?" }
    var path = String(rest.dropFirst(authority.count))
    if !path.hasPrefix("/") { path = "/" + path }
    // As with curl, a Host header overrides the URL's host.
    let named = request.headers.last { $0.name == "host" }?.value ?? String(authority)
    var lines = ["\(request.method) \(path) HTTP/1.1", "host: \(named)"]
    lines += request.headers.filter { $0.name != "host" }.map { "\($0.name): \($0.value)" }
    if let token = request.token { lines.append("authorization: Bearer \(token)") }
    let bytes = Array((lines.joined(separator: "\r\n") + "\r\n\r\n").utf8)
    var parser = RequestParser(options: options)
    var head = RequestHead()
    do throws(MessageError) {
      guard try parser.parse(bytes.span, from: 0, into: &head) != nil else { throw MessageError(.endedEarly) }
    } catch {
      throw AdminFailure.invalid("a proxy would refuse this request: \(error)")
    }
    self.head = head
    host = String(decoding: head.headers.copy(head.host), as: UTF8.self).lowercased()
    let defaultPort: UInt16? = if scheme == "tcp" || isUDP { request.gatewayPort } else if isHTTPS { 443 } else { 80 }
    guard let port = head.port ?? defaultPort else {
      let known = ports(host).map { "; \($0.words)" } ?? ""
      throw AdminFailure.invalid("say which port: tcp://\(host):PORT\(known)")
    }
    self.port = port
  }

  /// The request as authorization policies see it.
  func call(from caller: ExplainCaller?, to address: String, port: UInt16) -> InboundCall<RequestHead> {
    let source = caller?.address ?? []
    return InboundCall(
      isOpaque ? nil : head,
      PolicyAttributes(
        peer: caller?.peer, sourceAddress: source, remoteAddress: source,
        destinationAddress: AddressBlock(address)?.address ?? [], destinationPort: port))
  }
}
