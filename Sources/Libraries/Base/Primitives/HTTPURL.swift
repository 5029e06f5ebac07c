/// An `http` or `https` URL (RFC 9110 4.2) for a node's own requests.
///
/// URLs for the same resource compare equal: parsing lower-cases the host, fills in the default port and rejects fragments.
public struct HTTPURL: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// Whether the scheme is `https`.
  public let isSecure: Bool
  /// A DNS name in lower case, or an IP address without brackets.
  public let host: String
  public let isAddress: Bool
  public let port: UInt16
  /// Path and query, as they are sent; at least `/`.
  public let target: String

  public static let bytesMax = 2_048
  /// The longest redirect location. Signed URLs of object stores are several KB long.
  static let locationBytesMax = 16_384
  /// RFC 1035 2.3.4, without the root's dot.
  private static let hostBytesMax = 253

  /// Reads an absolute URL; errors say what is wrong with it.
  ///
  /// - Parameter onlySecure: refuses `http`.
  public init(parsing text: String, onlySecure: Bool = false) throws(NameError) {
    guard text.utf8.count <= Self.bytesMax else { throw NameError("a URL of more than \(Self.bytesMax) bytes") }
    let scheme = Self.lowercased(text.prefix { $0 != ":" })
    isSecure = scheme == "https"
    let rest = text.dropFirst(scheme.utf8.count)
    guard isSecure || (scheme == "http" && !onlySecure), rest.hasPrefix("://") else {
      throw NameError("'\(text.prefix(80))' is not an \(onlySecure ? "https" : "http or https") URL")
    }
    let authorityAndTarget = rest.dropFirst(3)
    let authority = authorityAndTarget.utf8.prefix { $0 != ASCII.slash && $0 != ASCII.questionMark && $0 != ASCII.hash }
    (host, isAddress, port) = try Self.authority(Substring(authority), defaultPort: isSecure ? 443 : 80)
    target = try Self.target(String(authorityAndTarget[authority.endIndex...]))
  }

  private init(_ base: HTTPURL, target: String) {
    isSecure = base.isSecure
    host = base.host
    isAddress = base.isAddress
    port = base.port
    self.target = target
  }

  /// Where a redirect from here leads (RFC 9110 10.2.2, RFC 3986 5.2). Never from `https` to `http`.
  public func redirected(to location: String) throws(NameError) -> HTTPURL {
    guard location.utf8.count <= Self.locationBytesMax else {
      throw NameError("a URL of more than \(Self.locationBytesMax) bytes")
    }
    guard !location.isEmpty else { throw NameError("an empty location") }
    var reference = location.prefix { $0 != "#" }
    var origin = self
    if reference.hasPrefix("//") { reference = (isSecure ? "https:" : "http:") + reference }
    let scheme = reference.prefix { $0 != "/" && $0 != "?" }
    if scheme.contains(":") {
      // The location is absolute. Its origin reaches over the two slashes to the end of the authority.
      let end = reference[scheme.endIndex...].dropFirst(2).prefix { $0 != "/" && $0 != "?" }.endIndex
      origin = try HTTPURL(parsing: String(reference[..<end]), onlySecure: isSecure)
      reference = reference[end...]
    } else if !reference.hasPrefix("/") {
      reference = merged(with: reference)
    }
    // Servers send spaces and other bytes unescaped, so escape them.
    return HTTPURL(origin, target: try Self.target(Self.escaped(String(reference))))
  }

  /// Resolves a relative reference, which has no leading slash, against this URL's path.
  private func merged(with reference: Substring) -> Substring {
    let path = reference.prefix { $0 != "?" }
    let basePath = target.prefix { $0 != "?" }
    if path.isEmpty { return reference.isEmpty ? target[...] : basePath + reference }
    // Begin with the base's directory: drop the empty piece before the leading slash, and the last segment.
    var segments = basePath.split(separator: "/", omittingEmptySubsequences: false).dropFirst().dropLast()
    let added = path.split(separator: "/", omittingEmptySubsequences: false)
    for segment in added where segment != "." {
      if segment == ".." { _ = segments.popLast() } else { segments.append(segment) }
    }
    if added.last == "." || added.last == ".." { segments.append("") }
    return "/\(segments.joined(separator: "/"))\(reference[path.endIndex...])"
  }

  /// Whether both URLs have the same origin (RFC 6454 4).
  public func hasOrigin(of other: HTTPURL) -> Bool {
    (isSecure, host, port) == (other.isSecure, other.host, other.port)
  }

  /// The value for a request's `Host` header.
  public var authority: String {
    let name = isAddress && host.utf8.contains(ASCII.colon) ? "[\(host)]" : host
    let defaultPort: UInt16 = isSecure ? 443 : 80
    return port == defaultPort ? name : "\(name):\(port)"
  }

  public var description: String { (isSecure ? "https://" : "http://") + authority + target }

  public static func < (a: HTTPURL, b: HTTPURL) -> Bool {
    func schemeRank(_ url: HTTPURL) -> Int { url.isSecure ? 1 : 0 }
    return (a.host, a.port, a.target, schemeRank(a)) < (b.host, b.port, b.target, schemeRank(b))
  }

  /// A path and query as people write them, with `%XX` for bytes that cannot stand in a URL.
  public static func escaped(_ path: String) -> String {
    var text: [UInt8] = []
    let bytes = Array(path.utf8)
    for (index, byte) in bytes.enumerated() {
      let isEscape = PercentEscape.byte(in: bytes.span, at: index) != nil
      if isEscape || isTargetByte(byte) {
        text.append(byte)
      } else {
        text += [ASCII.percent] + Array(hexString([byte]).utf8)
      }
    }
    return String(decoding: text, as: UTF8.self)
  }

  // MARK: Parts

  private static func authority(
    _ text: Substring, defaultPort: UInt16
  ) throws(NameError) -> (host: String, isAddress: Bool, port: UInt16) {
    guard !text.utf8.contains(ASCII.at) else { throw NameError("a URL with a user or a password: leave them out") }
    var name = text
    var port = defaultPort
    let colon = text.utf8.lastIndex(of: ASCII.colon)
    // A colon inside brackets is part of an IPv6 address, not a port separator.
    if let colon, !text.utf8[colon...].contains(ASCII.rightBracket) {
      guard let number = parseDecimal(text.utf8[text.utf8.index(after: colon)...], max: 65_535), number > 0 else {
        throw NameError("'\(text[colon...].prefix(20))' is not a port")
      }
      name = text[..<colon]
      port = UInt16(truncatingIfNeeded: number)
    }
    guard !name.isEmpty else { throw NameError("a URL without a host") }
    if name.utf8.first == ASCII.leftBracket {
      let inner = name.dropFirst().dropLast()
      guard name.utf8.last == ASCII.rightBracket, inner.utf8.contains(ASCII.colon), AddressForm.parse(String(inner)) != nil
      else {
        throw NameError("'\(name.prefix(80))' is not an IPv6 address in brackets")
      }
      return (lowercased(inner), true, port)
    }
    let host = lowercased(name)
    if AddressForm.parse(host) != nil, !host.utf8.contains(ASCII.colon) { return (host, true, port) }
    guard isName(host) else { throw NameError("'\(name.prefix(80))' is neither a host name nor an IP address") }
    return (host, false, port)
  }

  private static func lowercased(_ text: Substring) -> String {
    String(decoding: text.utf8.map(ASCII.lowercased), as: UTF8.self)
  }

  /// Accepts labels of letters, digits, hyphens and underscores. A numeric last label would be an IP address in disguise.
  private static func isName(_ host: String) -> Bool {
    guard host.utf8.count <= hostBytesMax else { return false }
    let labels = host.utf8.split(separator: ASCII.dot, omittingEmptySubsequences: false)
    let isLabel = { (label: Substring.UTF8View) in
      (1...DNSLabel.bytesMax).contains(label.count) && label.first != ASCII.hyphen && label.last != ASCII.hyphen
        && label.allSatisfy { ASCII.isLowerAlphanumeric($0) || $0 == ASCII.hyphen || $0 == ASCII.underscore }
    }
    return labels.allSatisfy(isLabel) && !(labels.last?.allSatisfy(ASCII.isDigit) ?? true)
  }

  /// RFC 3986, sections 3.3 and 3.4.
  private static func target(_ text: String) throws(NameError) -> String {
    let bytes = Array(text.utf8)
    for (index, byte) in bytes.enumerated() {
      switch byte {
      case ASCII.hash: throw NameError("a URL with a fragment ('#'), which no server is sent: leave it out")
      case ASCII.percent:
        guard PercentEscape.byte(in: bytes.span, at: index) != nil else {
          throw NameError("a '%' in a URL without two hexadecimal digits after it")
        }
      default:
        guard isTargetByte(byte) else {
          throw NameError("a URL with a character that has to be written as %XX (byte \(byte))")
        }
      }
    }
    return text.utf8.first == ASCII.slash ? text : "/" + text
  }

  private static func isTargetByte(_ byte: UInt8) -> Bool {
    switch byte {
    case ASCII.exclamationMark, ASCII.dollar, ASCII.ampersand...ASCII.semicolon, ASCII.equals,
      ASCII.questionMark...ASCII.upperZ, ASCII.underscore, ASCII.lowerA...ASCII.lowerZ, ASCII.tilde:
      true
    default: false
    }
  }
}
