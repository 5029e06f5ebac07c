import Primitives

/// Finds the hosts of a list that overlap another host, so that comparing two long lists does not compare all pairs.
package struct HostSearch {
  private typealias Entry = (ending: [UInt8], position: Int)

  /// Sorting the list costs about as much as this many scans of it.
  private static let scansMax: Int = 16

  private let hosts: [String]
  private var scans: Int = 0
  /// The hosts by their bytes from last to first, so that those under one wildcard are neighbours.
  private var entries: [Entry] = []
  private var wildcardLengths: Set<Int> = []

  package init(_ hosts: [String]) { self.hosts = hosts }

  /// The hosts that cover `host` or that it covers, in the order of the list.
  package mutating func hosts(overlapping host: String) -> [String] { positions(overlapping: host).map { hosts[$0] } }

  mutating func hosts(coveredBy wildcard: String) -> [String] {
    hosts(overlapping: wildcard).filter { HostName.covers(wildcard, $0) }
  }

  mutating func positions(overlapping host: String) -> [Int] {
    scans += 1
    guard min(scans, hosts.count) > Self.scansMax else { return hosts.indices.filter { HostName.overlap(hosts[$0], host) } }
    if entries.isEmpty { sort() }
    let ending: [UInt8] = Self.ending(of: host)
    var found: [Int] = positions(endingIn: ending[...], orLonger: host.hasPrefix("*"))
    for length in wildcardLengths where length < ending.count {
      found += positions(endingIn: ending[..<length], orLonger: false)
    }
    return found.filter { HostName.overlap(hosts[$0], host) }.sorted()
  }

  private mutating func sort() {
    entries = hosts.enumerated().map { (Self.ending(of: $1), $0) }.sorted { $0.ending.lexicographicallyPrecedes($1.ending) }
    wildcardLengths = Set(hosts.filter { $0.hasPrefix("*") }.map { $0.utf8.count - 1 })
  }

  private func positions(endingIn ending: ArraySlice<UInt8>, orLonger: Bool) -> [Int] {
    let start: Int = entries.partitionPoint { $0.ending.lexicographicallyPrecedes(ending) }
    return entries[start...].prefix { $0.ending.starts(with: ending) && (orLonger || $0.ending.count == ending.count) }
      .map(\.position)
  }

  private static func ending(of host: String) -> [UInt8] { host.utf8.dropFirst(host.hasPrefix("*") ? 1 : 0).reversed() }
}
