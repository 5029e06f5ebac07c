import Primitives

/// Says what the short names of a table's clients mean, so that clients of several namespaces can share the table.
///
/// A table stores the short name `cart` of the namespace `shop` as `cart/shop`, which no host can be called.
public struct HomeNamespace: Sendable, Equatable {
  private let suffix: [UInt8]

  public init(_ namespace: String) { suffix = Array(Self.storedName("", in: namespace).utf8) }

  package static func storedName(_ shortName: String, in namespace: String) -> String { "\(shortName)/\(namespace)" }

  static func isStoredName(_ name: Span<UInt8>) -> Bool {
    for index in name.indices where name[index] == ASCII.slash { return true }
    return false
  }

  /// What a client of this namespace writes for a stored name; nil for another namespace's short name.
  func writtenName(of stored: [UInt8]) -> [UInt8]? {
    guard let slash = stored.firstIndex(of: ASCII.slash) else { return stored }
    return stored[slash...].elementsEqual(suffix) ? Array(stored[..<slash]) : nil
  }

  /// What `NameIndex` computes for the completed name; nil if the name is not a short one.
  @inline(__always) func hash(completing name: Span<UInt8>) -> UInt32? {
    var hash = FNV1a()
    for index in name.indices {
      if name[index] == ASCII.dot { return nil }
      hash.add(ASCII.lowercased(name[index]))
    }
    for byte in suffix { hash.add(byte) }
    return UInt32(truncatingIfNeeded: hash.slotHash)
  }

  /// - Parameter stored: in lower case.
  @inline(__always) func isCompletion(_ stored: [UInt8], of name: Span<UInt8>) -> Bool {
    guard stored.count == name.count + suffix.count else { return false }
    for index in name.indices where stored[index] != ASCII.lowercased(name[index]) { return false }
    for index in suffix.indices where stored[name.count + index] != suffix[index] { return false }
    return true
  }
}

extension RouteTable {
  /// A port's table, with the short names of the clients' namespace.
  public func port(at index: Int) -> PortTable {
    var table = ports[index]
    table.exact.home = home
    return table
  }

  /// All ports in the form of `port(at:)`.
  public var portsOfClients: [PortTable] { ports.indices.map(port(at:)) }
}

extension TCPRouteTable.PortTable {
  func seen(from home: HomeNamespace?) -> Self {
    var table = self
    table.hosts.home = home
    return table
  }
}

extension RouteTable.PortTable {
  /// The names by which this table's clients reach a virtual host, as they write them.
  public func domains(of host: VirtualHost) -> [String] {
    guard let home = exact.home else { return host.domains }
    let written = host.domains.compactMap { home.writtenName(of: Array($0.utf8)) }
    // Leave out a name that resolves to another virtual host, as when a short name of the namespace takes precedence.
    let leadingHere = written.filter { name in exact[name].map { virtualHosts[$0].name == host.name } ?? true }
    return leadingHere.map { String(decoding: $0, as: UTF8.self) }.removingRepeats()
  }
}
