import Primitives

/// Where a node has seen the other members, kept over restarts; and from that, whom it dials.
///
/// A cluster file written at a join names the members of that day, none of which may be left.
public struct AddressBook: Hashable, Sendable {
  /// What a node knows of its cluster at one moment.
  public struct Knowledge: Sendable {
    public var local: NodeName
    /// Nodes of a cluster file that all hosts share: dialled whether or not they are members.
    public var listed: [Seed] = []
    /// Nodes that a join token names: dialled until the cluster is known to be without them.
    public var contacts: [Seed] = []
    /// The addresses that the log has of its nodes, in any order.
    public var admitted: [Seed] = []
    /// The table of `SWIM`.
    public var members: [Member] = []
    /// Nodes whose authority the log has.
    public var trusted: Set<NodeName> = []
    /// Nodes that have left for good or were shut out. They dial by themselves when they come back.
    public var departed: Set<NodeName> = []
    /// Without a leader the log may be old, and its silence about a node says nothing.
    public var hasLeader = false

    public init(local: NodeName) { self.local = local }

    fileprivate func isRemoved(_ node: NodeName) -> Bool { hasLeader && !trusted.contains(node) && trusted.contains(local) }
  }

  /// Sorted by name.
  private var seen: [Seed] = []

  public init() {}

  /// Takes the addresses of the members, and drops the nodes that the cluster has forgotten.
  public mutating func update(_ known: Knowledge) {
    // The address of a dead member may be hearsay, and older than the one that this node saw.
    for member in known.members where member.name != known.local && (member.state.isLive || remembered(member.name) == nil) {
      remember(Seed(name: member.name, address: member.address, secondHost: member.hosts.second))
    }
    let live = Set(known.members.filter(\.state.isLive).map(\.name))
    seen.removeAll { known.isRemoved($0.name) && !live.contains($0.name) }
  }

  /// The nodes to dial. One with several addresses stands there once for each, the likeliest first: a host may have moved since the
  /// file was written, and an operator may have corrected the file since the host was seen.
  public func seeds(_ known: Knowledge) -> [Seed] {
    let live = known.members.filter(\.state.isLive)
    let owners = Dictionary(live.map { ($0.address, $0.name) }) { first, _ in first }
    func isDialled(_ seed: Seed) -> Bool { seed.name != known.local && owners[seed.address, default: seed.name] == seed.name }
    func isMember(_ seed: Seed) -> Bool { !known.departed.contains(seed.name) && !known.isRemoved(seed.name) }
    func isRemembered(_ seed: Seed) -> Bool { remembered(seed.name)?.address == seed.address }
    let further: [Seed] =
      (known.admitted.filter { !isRemembered($0) }.sorted { $0.name < $1.name } + known.contacts).filter(isMember)
      + known.listed
    var taken: [NodeName: Set<NodeAddress>] = [:]
    return seen.filter { isMember($0) && isDialled($0) }
      + further.filter { seed in
        isDialled(seed) && !(isRemembered(seed) && isMember(seed))
          && taken[seed.name, default: []].insert(seed.address).inserted
      }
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
      let name = try reader.nodeName()
      let address = NodeAddress(host: try reader.string(max: MembershipLimits.addressBytesMax), port: try reader.uint16())
      let second = try reader.string(max: MembershipLimits.addressBytesMax)
      remember(Seed(name: name, address: address, secondHost: second.isEmpty ? nil : second))
    }
  }
}
