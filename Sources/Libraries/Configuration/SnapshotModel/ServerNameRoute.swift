/// A rule for TLS clients that ask for a server name.
public struct ServerNameRoute: Sendable {
  public var pattern: ServerNamePattern
  public var route: TCPRoute
  public init(pattern: ServerNamePattern, route: TCPRoute) {
    self.pattern = pattern
    self.route = route
  }
}

/// A host name, `*.suffix`, or `*`, compared with server names in lower case.
public struct ServerNamePattern: Sendable, Hashable {
  /// As written, in lower case.
  public let text: String
  /// The exact name or, for a wildcard, the required suffix.
  private let bytes: [UInt8]
  private let isWildcard: Bool

  public init(_ written: String) {
    text = written.lowercased()
    isWildcard = text.hasPrefix("*")
    bytes = Array(isWildcard ? text.utf8.dropFirst() : text.utf8.dropFirst(0))
  }

  /// `*` matches any name, or a missing one; `*.suffix` needs at least one label before the suffix.
  public func admits(_ name: [UInt8]) -> Bool {
    guard isWildcard else { return name == bytes }
    return bytes.isEmpty || (name.count > bytes.count && name.suffix(bytes.count).elementsEqual(bytes))
  }

  /// Exact names first, then longer suffixes.
  public static func isMoreSpecific(_ a: ServerNamePattern, _ b: ServerNamePattern) -> Bool {
    a.isWildcard != b.isWildcard ? !a.isWildcard : a.bytes.count > b.bytes.count
  }
}
