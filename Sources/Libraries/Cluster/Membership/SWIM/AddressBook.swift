import Primitives

/// The last known addresses of the other members, persisted across restarts and used to choose whom to dial.
///
/// A cluster file written at a join names the members of that day, none of which may be left.
public struct AddressBook: Hashable, Sendable {
  /// What a node knows of its cluster at one moment.
  public struct Knowledge: Sendable {
    public var local: NodeName
    /// Nodes of a cluster file that all hosts share: dialled whether or not they are members.
    public var listed: [Seed] = []
    /// The contact nodes from a join token, which are dialled until they are known not to be members.
    public var contacts: [Seed] = []
    /// The node addresses recorded in the Raft log, in any order.
    public var admitted: [Seed] = []
    /// The table of `SWIM`.
    public var members: [Member] = []
    /// The nodes whose CA is in the log.
    public var trusted: Set<NodeName> = []
    /// Nodes that have left for good or were shut out. They dial by themselves when they come back.
    public var departed: Set<NodeName> = []
    /// Without a leader the log may be stale, so a node's absence from it proves nothing.
    public var hasLeader = false

    public init(local: NodeName) { self.local = local }

    /// Whether the node's CA is missing from a log that can be believed: one that has a leader and this node's own CA.
    fileprivate func isRemoved(_ node: NodeName) -> Bool { hasLeader && !trusted.contains(node) && trusted.contains(local) }
  }

  /// Sorted by name.
  private var seen: [Seed] = []

  public init() {}

  /// Takes the addresses of the members, and drops the nodes that the cluster has forgotten.
  public mutating func update(_ known: Knowledge) {
    // A dead member's address may be second-hand, and older than the one that this node saw itself.
    for member in known.members where member.name != known.local && (member.state.isLive || remembered(member.name) == nil) {
      remember(Seed(name: member.name, address: member.address, secondHost: member.hosts.second))
    }
    let live = Set(known.members.filter(\.state.isLive).map(\.name))
    seen.removeAll { known.isRemoved($0.name) && !live.contains($0.name) }
  }

  /// Returns the nodes to dial, once per known address and with the most likely first. A host may have moved since the cluster
  /// file was written, or the file may have been corrected since the host was last seen.
  public func seeds(_ known: Knowledge) -> [Seed] {
    let live = known.members.filter(\.state.isLive)
    let liveNodeByAddress = Dictionary(live.map { ($0.address, $0.name) }) { first, _ in first }
    func isDialled(_ seed: Seed) -> Bool {
      let belongsToAnotherNode: Bool = liveNodeByAddress[seed.address, default: seed.name] != seed.name
      return seed.name != known.local && !belongsToAnotherNode
    }
    func isMember(_ seed: Seed) -> Bool { !known.departed.contains(seed.name) && !known.isRemoved(seed.name) }
    func isRemembered(_ seed: Seed) -> Bool { remembered(seed.name)?.address == seed.address }
    // The remembered addresses come first, then those from the Raft log, the join token and the cluster file.
    let otherSeeds: [Seed] =
      (known.admitted.filter { !isRemembered($0) }.sorted { $0.name < $1.name } + known.contacts).filter(isMember)
      + known.listed
    var result: [Seed] = seen.filter { isMember($0) && isDialled($0) }
    var addedAddresses: [NodeName: Set<NodeAddress>] = [:]
    for seed in otherSeeds where isDialled(seed) {
      let isAlreadyInResult: Bool = isRemembered(seed) && isMember(seed)
      if isAlreadyInResult { continue }
      if addedAddresses[seed.name, default: []].insert(seed.address).inserted { result.append(seed) }
    }
    return result
  }

  private func place(of name: NodeName) -> Int { seen.partitionPoint { $0.name < name } }

  private func remembered(_ name: NodeName) -> Seed? { seen[place(of: name)...].first.flatMap { $0.name == name ? $0 : nil } }

  private mutating func remember(_ seed: Seed) {
    let index: Int = place(of: seed.name)
    if index < seen.count, seen[index].name == seed.name {
      if seen[index] != seed { seen[index] = seed }
    } else if seen.count < MembershipLimits.membersMax {
      seen.insert(seed, at: index)
    }
  }
}

extension AddressBook {
  public var bytes: [UInt8] {
    var writer = ByteWriter()
    writer.count(seen.count)
    for seed in seen {
      writer.string(seed.name.string)
      writer.string(seed.address.host)
      writer.uint16(seed.address.port)
      writer.string(seed.hosts.second ?? "")
    }
    return writer.bytes
  }

  public init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    for _ in 0..<(try reader.count(max: MembershipLimits.membersMax)) {
      let name = try reader.dnsLabel()
      let address = NodeAddress(host: try reader.string(max: MembershipLimits.addressBytesMax), port: try reader.uint16())
      let second = try reader.string(max: MembershipLimits.addressBytesMax)
      remember(Seed(name: name, address: address, secondHost: second.isEmpty ? nil : second))
    }
  }
}
