import HTTPCodec
import Networking
import Primitives

/// An HTTP proxy through which a host reaches servers outside its network.
struct ForwardProxy: Equatable, Sendable {
  let url: HTTPURL
  /// `proxy-authorization`, where the proxy's URL has a user.
  let credentials: [HTTPField]

  /// `[http://][USER:PASSWORD@]HOST[:PORT]`; nil for anything else.
  fileprivate init?(_ text: String) {
    let rest = text.lowercased().hasPrefix("http://") ? text.dropFirst(7) : text[...]
    let at = rest.lastIndex(of: "@")
    let host = at.map { rest[$0...].dropFirst() } ?? rest
    guard !rest.contains("://"), let url = try? HTTPURL(parsing: "http://\(host)") else { return nil }
    self.url = url
    // Basic authentication needs the colon even if there is no password.
    let userAndPassword = at.map { rest[..<$0].contains(":") ? String(rest[..<$0]) : "\(rest[..<$0]):" }
    credentials =
      userAndPassword.map { [HTTPField("proxy-authorization", "Basic \(Base64.encode(PercentEscape.decoded($0.utf8)))")] } ?? []
  }
}

/// The proxies that `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY` name, read as Go reads them for Istio.
public struct ForwardProxies: Sendable {
  private var secure: ForwardProxy?
  private var plain: ForwardProxy?
  private var exceptions: [String] = []
  /// A warning for each proxy environment variable that is ignored.
  public private(set) var problems: [String] = []

  /// No proxy.
  public init() {}

  public init(environment: (String) -> String?) {
    func value(_ name: String) -> String? { [name, name.lowercased()].compactMap(environment).first { !$0.isEmpty } }
    let written = ["HTTPS_PROXY", "HTTP_PROXY"].map { (name: $0, text: value($0)) }
    let proxies = written.map { $0.text.flatMap(ForwardProxy.init) }
    secure = proxies[0]
    plain = proxies[1]
    // Leave the variable's value out of the message, because it may contain a password.
    for (variable, proxy) in zip(written, proxies) where variable.text != nil && proxy == nil {
      problems.append("\(variable.name) is ignored; write it as http://[USER:PASSWORD@]HOST:PORT")
    }
    exceptions = (value("NO_PROXY") ?? "").lowercased().split { $0 == "," || $0.isWhitespace }.map(String.init)
  }

  /// Returns the proxy for this URL, or nil to connect directly.
  func proxy(for url: HTTPURL) -> ForwardProxy? {
    let address = url.isAddress ? IPAddress(url.host)?.unmapped.bytes : nil
    let isExempt = (["localhost", "127.0.0.0/8", "::1"] + exceptions).contains { Self.matches($0, url, address) }
    if isExempt { return nil }
    return url.isSecure ? secure : plain
  }

  /// Whether an entry of `NO_PROXY` covers the URL. An entry is `*`, an address block, or an address or domain with an optional
  /// port. `example.com` covers that host and its subdomains, while `.example.com` and `*.example.com` cover only the
  /// subdomains.
  ///
  /// - Parameter address: the URL's host as bytes, or nil if the host is a name.
  private static func matches(_ entry: String, _ url: HTTPURL, _ address: [UInt8]?) -> Bool {
    if entry == "*" { return true }
    if let block = AddressBlock(entry) { return address.map(block.contains) ?? false }
    // Strip only a matching port, so that an entry with a different port matches no host.
    let host = entry.hasSuffix(":\(url.port)") ? String(entry.dropLast(":\(url.port)".count)) : entry
    if let address { return AddressForm.parse(AddressForm.unbracketed(host)) == address }
    let domain = host.hasPrefix("*.") ? String(host.dropFirst()) : host
    return url.host == domain || url.host.hasSuffix(domain.hasPrefix(".") ? domain : ".\(domain)")
  }
}
