/// The virtual IPs of services by host name. Like `ObjectTable`, it is sharded and copy-on-write.
public struct AddressTable: Sendable, Equatable, Sequence {
  private typealias Part = [String: ServiceAddress]
  /// With every address allocated, each shard holds about 500.
  private static let partsCount = 128

  private var parts = [Part](repeating: [:], count: Self.partsCount)
  /// A bit for each address.
  private var taken = [UInt64](repeating: 0, count: (Int(UInt16.max) + 1) / 64)
  public private(set) var count = 0

  public init() {}

  public var isEmpty: Bool { count == 0 }

  /// No two hosts may be given one address.
  public internal(set) subscript(host: String) -> ServiceAddress? {
    get { parts[Self.part(of: host)][host] }
    set {
      if let old = parts[Self.part(of: host)].removeValue(forKey: host) {
        taken[Int(old.host / 64)] &= ~(1 << (old.host % 64))
        count -= 1
      }
      guard let newValue else { return }
      parts[Self.part(of: host)][host] = newValue
      taken[Int(newValue.host / 64)] |= 1 << (newValue.host % 64)
      count += 1
    }
  }

  func isTaken(_ address: ServiceAddress) -> Bool { taken[Int(address.host / 64)] & 1 << (address.host % 64) != 0 }

  private static func part(of host: String) -> Int { host.hashValue & (partsCount - 1) }

  /// Returns the hosts whose address was allocated, changed or freed since `old`. Shards shared with `old` are skipped.
  public func changes(since old: AddressTable) -> (allocated: [String: ServiceAddress], freed: [String]) {
    var allocated: [String: ServiceAddress] = [:]
    var freed: [String] = []
    for (part, before) in zip(parts, old.parts) where part != before {
      for (host, address) in part where before[host] != address { allocated[host] = address }
      freed += before.keys.filter { part[$0] == nil }
    }
    return (allocated, freed)
  }

  /// Iterates in unspecified order.
  public func makeIterator() -> some IteratorProtocol<(key: String, value: ServiceAddress)> {
    parts.lazy.joined().makeIterator()
  }
}
