import HTTPCodec
import Primitives

/// Keeps a response that sets a login's cookie out of shared caches, which would hand the cookie to others.
public enum PrivateResponse {
  private static let setCookie: HeaderName? = HeaderName("set-cookie")
  private static let cacheControl: HeaderName? = HeaderName("cache-control")
  private static let surrogateControl: HeaderName? = HeaderName("surrogate-control")
  /// The directives that a browser's own cache goes by.
  private static let flags: Set<String> = ["no-store", "no-cache", "no-transform", "must-revalidate", "immutable"]
  private static let lifetimes: Set<String> = ["max-age", "stale-while-revalidate", "stale-if-error"]
  /// Caches obey these before `Cache-Control`, as they do `CDN-Cache-Control` and its kin (RFC 9213).
  private static let overriding: Set<String> = ["surrogate-control", "edge-control", "x-accel-expires"]

  /// Makes a response private if it sets a login cookie. Other responses are unchanged.
  public static func restrict(_ headers: inout HeaderBlock) {
    guard let setCookie, let cacheControl, let surrogateControl,
      elements(of: setCookie, headers).contains(where: { $0.hasPrefix(RequestCookies.loginPrefix) })
    else { return }
    let directives: [String] = elements(of: cacheControl, headers).compactMap(forBrowsers)
    // Keep the `content` directive of `Surrogate-Control`, which requests processing such as ESI rather than caching.
    let processing: [String] = elements(of: surrogateControl, headers).filter { $0.lowercased().hasPrefix("content=") }
    headers.removeAll { _, bytes in
      let name = String(decoding: bytes.indices.map { ASCII.lowercased(bytes[$0]) }, as: UTF8.self)
      return name.hasSuffix("-cache-control") || overriding.contains(name)
    }
    headers.set(cacheControl, Array((["private"] + directives).joined(separator: ", ").utf8))
    if !processing.isEmpty { headers.add(surrogateControl, (["no-store"] + processing).joined(separator: ", ")) }
  }

  /// Keeps a directive meant for browsers, dropping any header list that would limit `no-cache`.
  private static func forBrowsers(_ directive: String) -> String? {
    let parts: [String] = directive.lowercased().filter { $0 != "\"" }.split(separator: "=").map(String.init)
    guard let name = parts.first else { return nil }
    if flags.contains(name) { return name }
    // An invalid lifetime means stale (RFC 9111 4.2.1).
    return lifetimes.contains(name) ? "\(name)=\(parts.last.flatMap { UInt64($0) } ?? 0)" : nil
  }

  private static func elements(of name: HeaderName, _ headers: HeaderBlock) -> [String] {
    headers.joined(name).split(separator: UInt8(ascii: ",")).map { element in
      String(
        decoding: Array(element.filter { $0 != ASCII.tab }.split(separator: ASCII.space).joined(separator: [ASCII.space])),
        as: UTF8.self)
    }
  }
}
