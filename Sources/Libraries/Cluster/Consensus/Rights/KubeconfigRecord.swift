import Primitives

/// A kubeconfig that the cluster accepts. Its certificates hold only the `id`, so the record alone says what they allow.
public struct KubeconfigRecord: Hashable, Sendable {
  /// The most kubeconfigs: one for each person and controller of a large site, taking 1 MB of the state in total.
  public static let recordsMax = 4_096
  /// Namespaces of one kubeconfig.
  public static let namespacesMax = 64
  /// The most namespaces that can be delegated to teams, across the cluster.
  public static let teamsMax = 4_096

  public let id: String
  public let user: String
  public let role: String
  public let readsSecrets: Bool
  /// The namespaces that the kubeconfig may access. Empty means the whole cluster.
  public let namespaces: [DNSLabel]
  /// The node whose CA signs this kubeconfig's certificates.
  public let node: NodeName
  /// Wall-clock milliseconds since 1970.
  public let createdAt: UInt64
  /// The expiry time, or nil for a kubeconfig that fetches its certificates from the node.
  public let expiresAt: UInt64?
  public internal(set) var isRevoked = false

  public init(
    id: String, user: String, role: String, readsSecrets: Bool, namespaces: [DNSLabel], node: NodeName, createdAt: UInt64,
    expiresAt: UInt64?
  ) {
    self.id = id
    self.user = user
    self.role = role
    self.readsSecrets = readsSecrets
    self.namespaces = namespaces
    self.node = node
    self.createdAt = createdAt
    self.expiresAt = expiresAt
  }

  public func hasExpired(at now: UInt64) -> Bool { expiresAt.map { $0 <= now } ?? false }

  func encode(to writer: inout ByteWriter) {
    for text in [id, user, role, node.string] { writer.string(text) }
    writer.bool(readsSecrets)
    writer.labels(namespaces)
    writer.uint64(createdAt)
    writer.uint64(expiresAt ?? 0)
    writer.bool(isRevoked)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    id = try reader.string(max: ControlLimits.noteBytesMax)
    user = try reader.string(max: ControlLimits.noteBytesMax)
    role = try reader.string(max: ControlLimits.noteBytesMax)
    node = try reader.dnsLabel()
    readsSecrets = try reader.bool()
    namespaces = try reader.labels(max: Self.namespacesMax)
    createdAt = try reader.uint64()
    let end = try reader.uint64()
    expiresAt = end == 0 ? nil : end
    isRevoked = try reader.bool()
  }
}

extension Rights {
  /// The namespaces in `teams`, as strings.
  public var teamNames: Set<String> { Set(teams.map(\.string)) }

  public func kubeconfig(_ id: String) -> KubeconfigRecord? { kubeconfigs.first { $0.id == id } }

  /// Adds a record, evicting expired ones, and revoked ones too if space is short. Returns false at a limit.
  mutating func add(_ record: KubeconfigRecord, confining: Bool) -> Bool {
    guard kubeconfig(record.id) == nil else { return true }
    var kept = kubeconfigs.filter { !$0.hasExpired(at: record.createdAt) }
    if kept.count >= KubeconfigRecord.recordsMax { kept.removeAll(where: \.isRevoked) }
    let confined = confining ? teams.union(record.namespaces) : teams
    guard kept.count < KubeconfigRecord.recordsMax, confined.count <= KubeconfigRecord.teamsMax else { return false }
    kubeconfigs = kept + [record]
    teams = confined
    return true
  }

  mutating func revokeKubeconfigs(where isMeant: (KubeconfigRecord) -> Bool) {
    for index in kubeconfigs.indices where isMeant(kubeconfigs[index]) { kubeconfigs[index].isRevoked = true }
  }
}

extension ByteWriter {
  mutating func label(_ label: DNSLabel) { string(label.string) }

  mutating func labels(_ labels: [DNSLabel]) {
    count(labels.count)
    for item in labels { label(item) }
  }
}

extension ByteReader {
  mutating func label() throws(ByteError) -> DNSLabel {
    guard let label = try? DNSLabel(try string(max: DNSLabel.bytesMax)) else { throw .malformed }
    return label
  }

  mutating func labels(max: Int) throws(ByteError) -> [DNSLabel] {
    try list(max: max) { r throws(ByteError) in try r.label() }
  }
}
