import Primitives
import SnapshotModel

/// Computes one border's registry entries. An unreachable site's services are kept, so that their names still lead to this site's
/// workloads.
public struct BorderEntries: Sendable {
  public private(set) var byKey: [BorderEntry.Key: BorderEntry] = [:]
  /// For each site, the services from which its registry entries were built, and a message about any left out.
  private var imports: [String: (services: [String: ExportedService], problem: String?)] = [:]
  private var sizes: [BorderEntry.Key: Int] = [:]

  public init() {}

  public mutating func set(_ status: BorderStatus) { byKey[.border] = .border(status) }

  public mutating func keep(sites: Set<String>) {
    guard byKey.keys.contains(where: { $0 != .border && !sites.contains($0.site) }) else { return }
    byKey = byKey.filter { $0.key == .border || sites.contains($0.key.site) }
    sizes = sizes.filter { sites.contains($0.key.site) }
    // There may be room now for services that were left out.
    imports = [:]
  }

  public func status(of site: DNSLabel) -> LinkStatus? {
    if case .link(let status)? = byKey[BorderEntry.Key(site: site.string)] { status } else { nil }
  }

  /// Updates the entries of one site: the state of the link, and the imported services.
  ///
  /// - Parameter news: the site's latest advertisement. If it is nil, the services imported so far are kept.
  public mutating func set(_ observed: LinkStatus, news: SiteAdvertisement?, of site: SiteRecord) {
    if let news, imports[site.name.string]?.services != news.services { take(news.services, of: site) }
    var status: LinkStatus = observed
    if status.problem.isEmpty { status.problem = imports[site.name.string]?.problem ?? "" }
    if let old = self.status(of: site.name) {
      // Publishing an entry for every small change in round-trip time would wake every node.
      let toleratedChange: Int = max(3, old.roundTrip / 5)
      if !status.isConnected || abs(status.roundTrip - old.roundTrip) <= toleratedChange {
        status.roundTrip = old.roundTrip
      }
      if !old.isConnected, old.heardAt > 0 { status.heardAt = old.heardAt }
    }
    if status.isConnected { status.heardAt = 0 }
    byKey[BorderEntry.Key(site: site.name.string)] = .link(status)
  }

  /// Replaces one site's service entries, as far as the limits for all sites together allow.
  private mutating func take(_ services: [String: ExportedService], of site: SiteRecord) {
    func key(_ id: String, part: Int) -> BorderEntry.Key {
      BorderEntry.Key(site: site.name.string, name: "\(String(FNV1a.hash(id.utf8), radix: 16))-\(part)")
    }
    let wanted: [String] = services.keys.filter { site.relation != .guest || site.guestExports.contains($0) }.sorted()
    let alreadyImported: Set<String> = Set(wanted.filter { byKey[key($0, part: 0)] != nil })
    let bytesBefore: Int = sizes.values.reduce(0, +)
    for key in sizes.keys where key.site == site.name.string {
      byKey[key] = nil
      sizes[key] = nil
    }
    var bytes = sizes.values.reduce(0, +)
    var leftOut: [String] = []
    // Services that are already imported get room first.
    for id in wanted.filter(alreadyImported.contains) + wanted.filter({ !alreadyImported.contains($0) }) {
      let parts: [ExportedService] = services[id]?.parts ?? []
      let counts: [Int] = parts.map(\.bytes.count)
      guard sizes.count + parts.count <= SiteLimits.importedEntriesMax, counts.reduce(bytes, +) <= SiteLimits.importedBytesMax
      else {
        leftOut.append(id)
        continue
      }
      bytes = counts.reduce(bytes, +)
      for part in parts.indices {
        byKey[key(id, part: part)] = .service(parts[part])
        sizes[key(id, part: part)] = counts[part]
      }
    }
    // With room freed, forget the imports that left services out, so that their next `set` tries again.
    if bytes < bytesBefore { imports = imports.filter { $0.value.problem == nil } }
    let problem: String? = leftOut.first.map {
      "\(leftOut.count) of its services are not imported, \($0) among them: the limit for all sites together is "
        + "\(SiteLimits.importedEntriesMax) services in \(SiteLimits.importedBytesMax >> 20) MiB"
    }
    imports[site.name.string] = (services, problem)
  }

  // MARK: Over a restart

  /// Serialises the entries as if all links had been lost at the given time.
  public func saved(atMilliseconds now: UInt64) -> [UInt8] {
    ByteWriter.bytes { writer in
      for (key, var entry) in byKey where key != .border {
        if case .link(let status) = entry {
          var silent = LinkStatus()
          silent.roundTrip = status.roundTrip
          silent.heardAt = status.isConnected ? now : status.heardAt
          entry = .link(silent)
        }
        writer.string(key.site)
        writer.string(key.name)
        writer.lengthPrefixed(entry.bytes)
      }
    }
  }

  public init(saved bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    while !reader.isAtEnd {
      let key = BorderEntry.Key(
        site: try reader.dnsLabel().string, name: try reader.plainText(max: DNSLabel.bytesMax))
      let body: [UInt8] = Array(try reader.lengthPrefixed(max: 2 * SiteLimits.entryBytesMax))
      byKey[key] = try BorderEntry(decoding: body, at: key)
      if !key.name.isEmpty { sizes[key] = body.count }
    }
  }
}
