import Primitives

/// A registry entry's version: the owner's process start, then a counter. Each entry has a single writer, so clocks of different
/// nodes are never compared.
public struct EntryVersion: Hashable, Comparable, Sendable, CustomStringConvertible {
  public let incarnation: UInt64
  public let sequence: UInt64

  public init(incarnation: UInt64, sequence: UInt64) {
    self.incarnation = incarnation
    self.sequence = sequence
  }

  /// A version lower than that of any entry.
  public static let zero = EntryVersion(incarnation: 0, sequence: 0)

  public static func < (a: EntryVersion, b: EntryVersion) -> Bool {
    a.incarnation == b.incarnation ? a.sequence < b.sequence : a.incarnation < b.incarnation
  }
  public var description: String { "\(incarnation).\(sequence)" }
}

/// The kind of a registry entry. Unknown kinds are replicated without being interpreted.
public struct EntryKind: RawRepresentable, Hashable, Comparable, Sendable {
  public let rawValue: UInt8
  public init(rawValue: UInt8) { self.rawValue = rawValue }

  /// The owner's details and the certificates that verify its other entries. Each owner has exactly one, sorted first.
  public static let node = EntryKind(rawValue: 1)
  public static let workload = EntryKind(rawValue: 2)
  /// The owner's claims on gateway VIPs. There is at most one such entry.
  public static let addresses = EntryKind(rawValue: 3)
  /// A border node's information about other sites. The registry replicates these entries as `opaque`.
  public static let border = EntryKind(rawValue: 4)
  /// An extra address that the owner's host currently has, stored as the entry's name. Replicated as `opaque`.
  public static let floatingAddress = EntryKind(rawValue: 5)
  /// Marks the owner's host as in maintenance. There is at most one such entry, replicated as `opaque`.
  public static let maintenance = EntryKind(rawValue: 6)

  public static func < (a: EntryKind, b: EntryKind) -> Bool { a.rawValue < b.rawValue }
}

/// The key of a registry entry. Each key has one value, which is replaced as a whole.
public struct RegistryKey: Hashable, Comparable, Sendable {
  public let owner: NodeName
  public let kind: EntryKind
  /// Empty for the node's own entry (`EntryKind.node`).
  public let namespace: String
  /// Empty for the node's own entry (`EntryKind.node`).
  public let name: String

  public init(owner: NodeName, kind: EntryKind, namespace: String, name: String) {
    self.owner = owner
    self.kind = kind
    self.namespace = namespace
    self.name = name
  }

  public static func node(_ owner: NodeName) -> RegistryKey { RegistryKey(owner: owner, kind: .node, namespace: "", name: "") }
  static func addresses(_ owner: NodeName) -> RegistryKey {
    RegistryKey(owner: owner, kind: .addresses, namespace: "", name: "")
  }
  public static func workload(_ owner: NodeName, namespace: DNSLabel, name: DNSLabel) -> RegistryKey {
    RegistryKey(owner: owner, kind: .workload, namespace: namespace.string, name: name.string)
  }

  public static func < (a: RegistryKey, b: RegistryKey) -> Bool {
    if a.owner != b.owner { return a.owner < b.owner }
    if a.kind != b.kind { return a.kind < b.kind }
    if a.namespace != b.namespace { return a.namespace.utf8.lexicographicallyPrecedes(b.namespace.utf8) }
    return a.name.utf8.lexicographicallyPrecedes(b.name.utf8)
  }
}

/// One registry entry as its owner wrote it.
public struct RegistryEntry: Hashable, Sendable {
  public let key: RegistryKey
  public let version: EntryVersion
  public let content: Content

  public init(key: RegistryKey, version: EntryVersion, content: Content) {
    self.key = key
    self.version = version
    self.content = content
  }

  public enum Content: Hashable, Sendable {
    case node(NodeRegistryEntry)
    case workload(WorkloadRegistryEntry)
    case addresses([VIPClaim])
    /// The entry was deleted at this time, in Unix milliseconds. The time is for display only.
    case tombstone(deletedAtMilliseconds: UInt64)
    /// An entry that this version cannot interpret. It is replicated, but not shown.
    case opaque([UInt8])
  }

  public var isTombstone: Bool {
    if case .tombstone = content { true } else { false }
  }
}

/// The details that a node publishes about itself in the registry, in addition to its SWIM record.
public struct NodeRegistryEntry: Hashable, Sendable {
  /// The DER chain of the key that signs the node's registry entries, leaf first and without the root.
  public var certificates: [[UInt8]]
  /// Port of mutual TLS between nodes (15008).
  public var meshPort: UInt16
  public var protocols: ProtocolRange
  /// Revision of the configuration the node serves.
  public var revisionServed: UInt64
  /// Version of the trust bundle the node trusts.
  public var trustBundleVersion: UInt64
  /// The newest Raft command format that the node can apply. It is 1 if the entry ends before it.
  public var commandVersion: UInt16 = 1
  /// The fingerprint of the node's join secret, or empty while it has none.
  public var secretCheck: [UInt8] = []
  public var authorities = AuthorityUse()
  /// Members that were asked to connect to the node's mesh port, and could not.
  public var unreachableFrom: [NodeName] = []
  /// The node's software version. Nil if the entry ends before it.
  public var programVersion: String?
  /// The owner's entries below this version are invalid. The registry sets it when publishing.
  public internal(set) var floor: EntryVersion = .zero

  public init(
    certificates: [[UInt8]], meshPort: UInt16 = 15008, protocols: ProtocolRange = ProtocolRange(1...1),
    revisionServed: UInt64 = 0, trustBundleVersion: UInt64 = 0
  ) {
    self.certificates = certificates
    self.meshPort = meshPort
    self.protocols = protocols
    self.revisionServed = revisionServed
    self.trustBundleVersion = trustBundleVersion
  }
}

/// Which operator-supplied CAs a node uses, by id. The id 0 means none.
public struct AuthorityUse: Hashable, Sendable {
  /// The operator CA that the node's workloads trust in addition to the nodes' own CAs.
  public var trusted: UInt64
  /// The operator CA that has signed all of the node's certificates.
  public var certified: UInt64
  /// The FNV-1a hashes of the names of all CAs that have signed one of its certificates, sorted.
  public var issuers: [UInt64] = []

  public init(trusted: UInt64 = 0, certified: UInt64 = 0) {
    self.trusted = trusted
    self.certified = certified
  }
}

/// Health of a workload as its node sees it.
public enum WorkloadHealth: UInt8, Hashable, Sendable, CaseIterable, CustomStringConvertible {
  case starting = 0
  case healthy = 1
  case unhealthy = 2
  /// The workload is shutting down and receives no new requests.
  case leaving = 3

  public var description: String {
    switch self {
    case .starting: "starting"
    case .healthy: "healthy"
    case .unhealthy: "unhealthy"
    case .leaving: "leaving"
    }
  }
}

/// One instance of an application behind its owner node.
public struct WorkloadRegistryEntry: Hashable, Sendable {
  /// The workload's name, unique within its node and namespace.
  public var name: DNSLabel
  public var namespace: DNSLabel
  /// The service of which this workload is an endpoint.
  public var service: DNSLabel
  public var serviceAccount: DNSLabel
  /// Sorted by key, without duplicates.
  public private(set) var labels: [Label]
  /// Textual IP address at which its node reaches it.
  public var address: String
  public var ports: [Port]
  /// `region/zone/subzone`.
  public var locality: String
  /// Load-balancing weight, 1 unless set.
  public var weight: UInt32
  public var health: WorkloadHealth
  public var isGateway: Bool
  /// Wall-clock milliseconds since 1970, for people.
  public var createdAtMilliseconds: UInt64

  public struct Label: Hashable, Sendable {
    public let key: String
    public let value: String
    public init(key: String, value: String) {
      self.key = key
      self.value = value
    }
  }

  public struct Port: Hashable, Sendable {
    public var name: String
    /// The port of the service, when it differs from the workload's.
    public var servicePort: UInt16?
    /// The port the workload listens on.
    public var port: UInt16
    /// As Istio names protocols: `http`, `http2`, `grpc`, `tcp`, `tls`, …
    public var appProtocol: String

    public init(name: String, servicePort: UInt16? = nil, port: UInt16, appProtocol: String) {
      self.name = name
      self.servicePort = servicePort
      self.port = port
      self.appProtocol = appProtocol
    }
  }

  public init(
    name: DNSLabel, namespace: DNSLabel, service: DNSLabel, serviceAccount: DNSLabel, labels: [Label] = [], address: String,
    ports: [Port], locality: String = "", weight: UInt32 = 1, health: WorkloadHealth, isGateway: Bool = false,
    createdAtMilliseconds: UInt64 = 0
  ) {
    self.name = name
    self.namespace = namespace
    self.service = service
    self.serviceAccount = serviceAccount
    self.labels = []
    self.address = address
    self.ports = ports
    self.locality = locality
    self.weight = weight
    self.health = health
    self.isGateway = isGateway
    self.createdAtMilliseconds = createdAtMilliseconds
    setLabels(labels)
  }

  /// Sorts by the bytes of the key; the first of equal keys stays.
  public mutating func setLabels(_ labels: [Label]) {
    var sorted: [Label] = []
    let byKeyThenPosition = labels.enumerated().sorted {
      $0.element.key.utf8.elementsEqual($1.element.key.utf8)
        ? $0.offset < $1.offset : $0.element.key.utf8.lexicographicallyPrecedes($1.element.key.utf8)
    }
    for (_, label) in byKeyThenPosition {
      if let previous = sorted.last, previous.key.utf8.elementsEqual(label.key.utf8) { continue }
      sorted.append(label)
    }
    self.labels = sorted
  }
}
