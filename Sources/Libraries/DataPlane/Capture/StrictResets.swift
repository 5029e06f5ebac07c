/// Plaintext connections from one address to a STRICT port, which the kernel has reset.
public struct StrictResets: Hashable, Sendable {
  public let address: String
  public let port: UInt16
  public let count: UInt64
}

/// Every table that rejects plaintext counts its resets in two nftables sets, because chains of equal priority may run in either
/// order.
extension StrictResets {
  private static let sets = [
    (name: "reset_ip", family: "ip", type: "ipv4_addr"), (name: "reset_ip6", family: "ip6", type: "ipv6_addr"),
  ]

  /// The timeout empties the sets while no node runs.
  static let declarations = sets.map {
    "  set \($0.name) { type \($0.type) . inet_service; flags dynamic, timeout; timeout 1m; size \(CaptureLimits.resetCallersMax); }\n"
  }.joined()

  /// Counting has separate rules, because an update to a full set fails and ends its rule, yet the reset must still be sent.
  static let counting = sets.map { "\(Rule.newConnection) update @\($0.name) { \($0.family) saddr . tcp dport counter }" }

  /// Reads a table's sets and empties them.
  static func take(from table: String, _ nftables: Nftables) -> [StrictResets] {
    sets.flatMap { set -> [StrictResets] in
      let found = (try? nftables.run("list set inet \(table) \(set.name)")).map(all(in:)) ?? []
      guard !found.isEmpty, (try? nftables.run("flush set inet \(table) \(set.name)")) != nil else { return [] }
      return found
    }
  }

  /// An element reads `10.0.0.7 . 5432 counter packets 3 bytes 180 expires 59s`; versions differ in the order of its last parts.
  public static func all(in listing: String) -> [StrictResets] {
    listing.split { "{,}".contains($0) }.compactMap { element in
      let words = element.split(whereSeparator: \.isWhitespace)
      guard words.count > 3, words[1] == ".", let port = UInt16(words[2]),
        let count = words.drop(while: { $0 != "packets" }).dropFirst().first.flatMap({ UInt64($0) })
      else { return nil }
      return StrictResets(address: String(words[0]), port: port, count: count)
    }
  }
}
