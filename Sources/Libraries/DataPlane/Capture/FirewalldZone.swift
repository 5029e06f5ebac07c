/// A zone as `firewall-cmd --list-all-zones` prints it.
public struct FirewalldZone: Sendable, Equatable {
  public enum Transport: String, Sendable { case tcp, udp }

  public let name: String
  private var settings: [Substring: [Substring]] = [:]
  private var richRules: [Substring] = []

  public var interfaces: [String] { (settings["interfaces"] ?? []).map(String.init) }
  /// Whether the zone matches clients by source address, regardless of the interface.
  public var hasSources: Bool { !(settings["sources"] ?? []).isEmpty }

  public static func all(in listing: String) -> [FirewalldZone] {
    var zones: [FirewalldZone] = []
    for line in listing.split(whereSeparator: \.isNewline) {
      let words = line.split(whereSeparator: \.isWhitespace)
      guard let first = words.first else { continue }
      if line.first?.isWhitespace == false {
        zones.append(FirewalldZone(name: String(first)))
      } else if let last = zones.indices.last, first == "rule" {
        if words.contains("accept") { zones[last].richRules += words }
      } else if let last = zones.indices.last, first.hasSuffix(":") {
        zones[last].settings[first.dropLast()] = Array(words.dropFirst())
      }
    }
    return zones
  }

  /// Whether the zone allows the port. A rich rule is assumed to apply to all source addresses.
  ///
  /// - Parameter services: firewalld's services that have this port.
  public func admits(_ port: UInt16, _ transport: Transport, services: [String]) -> Bool {
    func covers(_ range: Substring) -> Bool {
      let ends = range.split(separator: "-").compactMap { UInt16($0) }
      return ends.first.map { $0 <= port } == true && ends.last.map { port <= $0 } == true
    }
    let ports = (settings["ports"] ?? []).filter { $0.hasSuffix("/\(transport)") }.map { $0.prefix { $0 != "/" } }
    let ruled = zip(richRules, richRules.dropFirst()).filter { $0.hasPrefix("port=\"") && $1 == "protocol=\"\(transport)\"" }
    return settings["target"] == ["ACCEPT"] || (ports + ruled.map { $0.0.dropFirst(6).dropLast() }).contains(where: covers)
      || services.contains { settings["services"]?.contains($0[...]) == true || richRules.contains("name=\"\($0)\"") }
  }
}
