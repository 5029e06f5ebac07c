import Consensus
import Networking
import Primitives
import Sites
import SnapshotModel

/// The records of other sites in one state of the Raft log. Reading them needs no key, so any node can.
struct SiteRecords: Sendable {
  private static let sites: MeshRecords.Kind = .served("Site")
  /// A site has one record for its bundle's version and one per CA, so that a node joining it causes only a small Raft entry.
  private static let authorities: MeshRecords.Kind = .served("SiteAuthority")
  private static let versionName: String = "version"

  private(set) var records: [DNSLabel: SiteRecord] = [:]
  private(set) var trust: [DNSLabel: SiteTrust] = [:]
  private var storedSites: [RecordKey: ObjectRecord] = [:]
  private var storedAuthorities: [RecordKey: ObjectRecord] = [:]

  init() {}

  init(_ control: ControlState) { _ = update(control) }

  /// Reads the records of a state. Returns whether they have changed.
  mutating func update(_ control: ControlState) -> Bool {
    let mesh: MeshRecords = control.auxiliary.mesh
    guard mesh[Self.sites] != storedSites || mesh[Self.authorities] != storedAuthorities else { return false }
    storedSites = mesh[Self.sites]
    storedAuthorities = mesh[Self.authorities]
    records = [:]
    trust = [:]
    for record in storedSites.values.compactMap({ try? SiteRecord(decoding: $0.bytes) }) { records[record.name] = record }
    for (key, stored) in storedAuthorities {
      // The namespace is `@SITE`; see `key(_:of:)`.
      guard let site = try? DNSLabel(String(key.namespace.dropFirst())) else { continue }
      if key.name == Self.versionName {
        trust[site, default: SiteTrust()].version = UInt64(String(decoding: stored.bytes, as: UTF8.self)) ?? 0
      } else if let authority = try? SiteAuthority(decoding: stored.bytes) {
        trust[site, default: SiteTrust()].authorities.insert(authority)
      }
    }
    return true
  }

  // MARK: Changes

  /// The key of a record about a site's CAs. It lies in a namespace that no team can have.
  private static func key(_ name: String, of site: DNSLabel) -> RecordKey { authorities.key(namespace: "@\(site)", name: name) }

  private static func key(_ authority: SiteAuthority, of site: DNSLabel) -> RecordKey {
    key(hexString(SHA256.hash(authority.bytes)), of: site)
  }

  /// Returns an empty change that commits only while the site and its CAs are as they were read.
  private func change(of site: DNSLabel) -> AuxiliaryChange {
    var change = AuxiliaryChange()
    let record = Self.sites.key(name: site.string)
    let version = Self.key(Self.versionName, of: site)
    change.preconditions = [
      record: storedSites[record]?.version ?? .zero, version: storedAuthorities[version]?.version ?? .zero,
    ]
    return change
  }

  /// Returns the change that writes a site. It depends on the other sites too, so that two cannot take one trust domain.
  func writing(_ record: SiteRecord) -> AuxiliaryChange {
    var change: AuxiliaryChange = change(of: record.name)
    for (name, other) in records where other.relation != .guest && record.relation != .guest {
      change.preconditions[Self.sites.key(name: name.string)] = storedSites[Self.sites.key(name: name.string)]?.version
    }
    change.puts = [ObjectPut(key: Self.sites.key(name: record.name.string), bytes: record.bytes)]
    return change
  }

  func writing(_ new: SiteTrust, of site: DNSLabel) -> AuxiliaryChange {
    var change: AuxiliaryChange = change(of: site)
    let old: Set<SiteAuthority> = trust[site]?.authorities ?? []
    change.puts = new.authorities.subtracting(old).map { ObjectPut(key: Self.key($0, of: site), bytes: $0.bytes) }
    change.puts.append(ObjectPut(key: Self.key(Self.versionName, of: site), bytes: Array(String(new.version).utf8)))
    change.deletes = old.subtracting(new.authorities).map { Self.key($0, of: site) }
    return change
  }

  func removing(_ site: DNSLabel) -> AuxiliaryChange {
    var change: AuxiliaryChange = change(of: site)
    change.deletes = [Self.sites.key(name: site.string)] + storedAuthorities.keys.filter { $0.namespace == "@\(site)" }
    return change
  }
}
