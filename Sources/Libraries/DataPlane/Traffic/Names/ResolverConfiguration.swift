/// The name servers and search domains of a resolv.conf(5).
public struct ResolverConfiguration: Hashable, Sendable {
  public private(set) var servers: [String] = []
  /// In lower case, without a dot at either end.
  public private(set) var searchDomains: [String] = []

  /// - Parameter hostname: this host's name. Its domain is the search domain if the file names none.
  public init(_ text: String, hostname: String) {
    var written = hostname.split(separator: ".", maxSplits: 1).dropFirst()
    for line in text.split(whereSeparator: \.isNewline) {
      let words = line.prefix { $0 != "#" && $0 != ";" }.split(whereSeparator: \.isWhitespace)
      switch words.first {
      case "nameserver": servers += words.dropFirst().prefix(1).map(String.init)
      case "search", "domain": written = words.dropFirst()
      default: continue
      }
    }
    searchDomains = written.map { $0.lowercased().split(separator: ".").joined(separator: ".") }.filter { !$0.isEmpty }
  }
}
