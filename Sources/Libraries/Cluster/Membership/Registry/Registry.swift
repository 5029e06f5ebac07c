import Primitives

/// A change to one registry entry. `old` is nil if the entry is new, and `new` is nil if it was invalidated.
public struct RegistryChange: Hashable, Sendable {
  public let old: RegistryEntry?
  public let new: RegistryEntry?

  public init(old: RegistryEntry?, new: RegistryEntry?) {
    self.old = old
    self.new = new
  }
}

/// Why a registry entry was rejected.
public enum EntryRejection: Hashable, Sendable {
  /// The payload's head could not be read.
  case malformed
  /// The owner's certificates are not known yet. Its node entry will arrive with the next anti-entropy round.
  case unknownOwner(RegistryKey)
  /// The signature is not the owner's.
  case signature(RegistryKey)
  /// The owner signed two different entries with the same version.
  case equivocation(RegistryKey, EntryVersion)
  /// The entry would exceed the count or size quota of its owner or of the whole registry.
  case quota(RegistryKey)
  /// A peer has a newer entry for this node than this process wrote, so the local incarnation is too low.
  case ownEntryAhead(EntryVersion)
}

/// The result of a merge. Entries that are already known or superseded count as neither accepted nor rejected.
public struct MergeResult: Hashable, Sendable {
  public var accepted = 0
  public var changed: [RegistryChange] = []
  public var rejected: [EntryRejection] = []
}

/// The reason why one of this node's registry entries could not be published.
public enum PublishError: Error, Hashable, Sendable, CustomStringConvertible {
  case nodeEntryMissing
  case invalid(RegistryKey)
  case quota
  case signing

  public var description: String {
    switch self {
    case .nodeEntryMissing: "publish the node's registry entry first: others verify workloads with its certificates"
    case .invalid(let key):
      "the registry entry '\(key.name)' is too large: shorten its labels, ports, locality or certificates"
    case .quota: "this node has as many registry entries as one node may: withdraw some"
    case .signing: "the node key could not sign the registry entry: check the node's certificate"
    }
  }
}

/// This node's replica of the registry entries of all owners.
///
/// Only an entry's owner writes it, and the owner versions and signs it. So there are no conflicts to resolve, and no node can
/// write for another. Owners push their changes. Nodes also compare digests, on a timer and whenever gossip shows a difference,
/// and pull the missing entries page by page (anti-entropy, Demers et al. 1987).
///
/// An owner's node entry names a *floor*: a version below which all of that owner's entries are void. A restarted owner raises
/// the floor to void the entries of its previous process. To discard tombstones, an owner rewrites its live entries above a new
/// floor. Tombstones thus need no retention period, after which a deleted entry could reappear.
public struct Registry: Hashable, Sendable {
  /// Checks that `signed` was signed by the first certificate's key, and that the chain identifies the owner. A node entry is
  /// verified with the certificates that it contains.
  public typealias Verify = (_ signed: SignedEntry, _ owner: NodeName, _ certificates: [[UInt8]]) -> Bool
  /// The signature of this node's key over the payload, or nil when there is none.
  public typealias Sign = (_ payload: [UInt8]) -> [UInt8]?

  /// To be carried out in order. Sending may fail silently.
  public enum Effect: Hashable, Sendable {
    case send(RegistryMessage, to: NodeName)
    /// Registry entries have changed, so a new snapshot must be compiled.
    case changed([RegistryChange])
    /// An entry was rejected, which the driver counts and logs. A healthy cluster sees only brief `unknownOwner` rejections.
    case rejected(EntryRejection, from: NodeName)
    /// Call `compact(sign:at:into:)`.
    case compactionDue
  }

  /// An in-flight pull. It times out at `until` unless another page arrives, and `rest` is requested next.
  struct Pull: Hashable, Sendable {
    var until: Instant
    var rest: [RegistryMessage.OwnerRequest] = []
    /// Whether this is a bulk pull of many owners from a control node. Only one such pull runs at a time.
    var isCatchingUp: Bool = false
  }

  public let owner: NodeName
  public let configuration: RegistryConfiguration
  /// The incarnation with which this node versions its next entry.
  public internal(set) var incarnation: UInt64
  /// Whether a sync with a peer has completed since start or `markStale`. Only then may the registry be published and served.
  public internal(set) var hasSynchronised = false
  /// A hash of the whole registry, equal on nodes that hold the same entries.
  public internal(set) var digestHash: UInt64 = 0
  /// A counter that increases whenever an entry changes.
  public internal(set) var changeCount: UInt64 = 0
  /// Keeps the previous process's entries valid until `compact`, since its workloads still run and will register again.
  public var keepsPreviousEntries = false
  /// Which nodes are control nodes and which are workers. Nil until the first worker join token is created.
  public private(set) var classes: NodeClasses?
  /// Nil if this node links to all peers. Otherwise pushes and anti-entropy use only these links.
  public var neighbourhood: Neighbourhood?
  /// Extra time under CPU overload (`SWIM.gracePeriod`), which slows down anti-entropy syncs and pulls.
  public var gracePeriod: Duration = .zero
  var recent = RecentChanges()
  var unforwarded = Unforwarded()
  /// Until this time, `gracePeriod` does not delay the forwarding of entries.
  var hurriesUntil: Instant = .zero

  var sequence: UInt64 = 0
  var generator: SeededGenerator
  /// Sorted, so that no order depends on hashing.
  var ownerNames: [NodeName] = []
  var owners: [NodeName: OwnerEntries] = [:]
  var bytes = 0
  /// Entries of removed owners are rejected up to these versions.
  var forgotten: [NodeName: EntryVersion] = [:]
  /// Live members besides this node, sorted.
  var peers: [NodeName] = []
  /// Peers that were asked and have not finished answering.
  var pulls: [NodeName: Pull] = [:]
  var nextCompareAt: Instant
  var compareAllowedAt: Instant = .zero
  /// Consecutive fruitless anti-entropy rounds. Each doubles the interval, so an unresolvable difference stays cheap.
  var idleComparisons = 0
  var compactionAnnounced = false

  public init(
    owner: NodeName, incarnation: UInt64, configuration: RegistryConfiguration = RegistryConfiguration(), seed: UInt64,
    at now: Instant
  ) {
    self.owner = owner
    self.incarnation = min(incarnation, MembershipLimits.incarnationMax)
    self.configuration = configuration
    generator = SeededGenerator(seed: seed)
    nextCompareAt = now + generator.duration(in: .zero...configuration.compareInterval)
  }

  // MARK: Looking

  /// A workload together with the node that hosts it.
  public struct PlacedWorkload: Hashable, Sendable {
    public let owner: NodeName
    public let entry: WorkloadRegistryEntry
    public let version: EntryVersion
    /// The mutual TLS port of the node that hosts the workload.
    public let meshPort: UInt16
    /// Whether the owner is a live member.
    public let isReachable: Bool
    /// For a worker node, its verified address, which is the only one that its workloads may use.
    public let provenHost: String?
  }

  /// Returns nil if the entry is not a workload, or its node may not host that identity. Such an entry is still stored and
  /// forwarded, so that digests agree and it takes effect if permission is granted later.
  func placed(_ stored: RegistryEntry, meshPort: UInt16, live: Set<NodeName>, crashed: Bool = false) -> PlacedWorkload? {
    guard case .workload(var entry) = stored.content, entry.hasCrashed == crashed else { return nil }
    let name = stored.key.owner
    var provenHost: String?
    if let classes, name != owner, !classes.controlNodes.contains(name) {
      guard let worker = classes.workerNodes[name], worker.mayHost(entry) else { return nil }
      entry.address = worker.host
      provenHost = worker.host
    }
    return PlacedWorkload(
      owner: name, entry: entry, version: stored.version, meshPort: meshPort, isReachable: name == owner || live.contains(name),
      provenHost: provenHost)
  }

  /// Sets which nodes are control or worker nodes, and returns whether the set of visible workloads may have changed.
  public mutating func classify(_ new: NodeClasses?) -> Bool {
    guard new != classes else { return false }
    let old = exchange(&classes, with: new)
    let concerned = ownerNames.filter {
      (old?.controlNodes.contains($0) ?? true) != (new?.controlNodes.contains($0) ?? true)
        || old?.workerNodes[$0] != new?.workerNodes[$0]
    }
    recent.note(concerned.flatMap(workloadKeys(of:)))
    changeCount &+= 1
    return !concerned.isEmpty
  }

  /// All workloads in the order of their keys. Those of owners that are not live stay, marked unreachable.
  ///
  /// - Parameter crashed: if true, lists only the crashed workloads, which are otherwise left out.
  public func workloads(live: Set<NodeName>, crashed: Bool = false) -> [PlacedWorkload] {
    ownerNames.flatMap { name -> [PlacedWorkload] in
      guard let entries = owners[name] else { return [] }
      let port = Self.nodeEntry(of: entries)?.meshPort ?? 15008
      return entries.byKey.values.compactMap { placed($0.entry, meshPort: port, live: live, crashed: crashed) }
        .sorted { ($0.entry.namespace, $0.entry.name) < ($1.entry.namespace, $1.entry.name) }
    }
  }

  /// The node entries of all owners that have one, sorted by owner.
  public var nodes: [(owner: NodeName, entry: NodeRegistryEntry)] {
    ownerNames.compactMap { name in owners[name].flatMap(Self.nodeEntry).map { (name, $0) } }
  }

  /// All nodes that have registry entries, sorted.
  public var ownersWithEntries: [NodeName] { ownerNames }
  public func entry(_ key: RegistryKey) -> RegistryEntry? { owners[key.owner]?.byKey[key]?.entry }
  public func signedEntry(_ key: RegistryKey) -> SignedEntry? { owners[key.owner]?.byKey[key]?.signed }
  /// The total number of entries, including tombstones.
  package var entryCount: Int { ownerNames.reduce(0) { $0 + (owners[$1]?.byKey.count ?? 0) } }

  private static func nodeEntry(of entries: OwnerEntries) -> NodeRegistryEntry? {
    guard case .node(let entry)? = entries.node?.entry.content else { return nil }
    return entry
  }

  // MARK: Owners that are gone

  /// Drops all entries of a removed node. Only newer versions are accepted from it afterwards, until `readmit`.
  public mutating func forget(_ name: NodeName, into effects: inout [Effect]) {
    guard name != owner, let entries = owners.removeValue(forKey: name) else { return }
    ownerNames.removeAll { $0 == name }
    digestHash = digestHash &- entries.digest(of: name)
    bytes -= entries.bytes
    if forgotten.count < RegistryLimits.ownersMax { forgotten[name] = entries.version }
    changeCount &+= 1
    recent.note(entries.byKey.keys.sorted())
    effects.append(.changed(entries.inOrder.map { RegistryChange(old: $0.entry, new: nil) }))
  }

  /// Accepts entries from these previously removed owners again, because the cluster has admitted them.
  public mutating func readmit(_ names: Set<NodeName>) {
    guard !forgotten.isEmpty else { return }
    forgotten = forgotten.filter { !names.contains($0.key) }
  }

  /// Marks the registry as stale after a long stall or partition, until the next sync with a peer.
  public mutating func markStale(at now: Instant) {
    hasSynchronised = false
    nextCompareAt = now
  }

  // MARK: Storing

  /// Stores an entry in its owner's table, and updates the checksums.
  mutating func store(_ entry: RegistryEntry, _ signed: SignedEntry, at now: Instant) -> [RegistryChange] {
    let name = entry.key.owner
    var entries = owners[name] ?? OwnerEntries()
    if owners[name] == nil {
      ownerNames.insert(name, at: ownerNames.firstIndex { name < $0 } ?? ownerNames.endIndex)
    } else {
      digestHash = digestHash &- entries.digest(of: name)
    }
    bytes -= entries.bytes
    let changes = entries.store(entry, signed, at: now)
    bytes += entries.bytes
    digestHash = digestHash &+ entries.digest(of: name)
    owners[name] = entries
    changeCount &+= 1
    recent.note(changes.compactMap { ($0.new ?? $0.old)?.key })
    return changes
  }
}
