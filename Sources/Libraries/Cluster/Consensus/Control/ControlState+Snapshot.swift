import Primitives

/// The canonical bytes of a control state: equal states have equal bytes, and the last 32 are the SHA-256 of the rest.
extension ControlState {
  /// The snapshot format. Version 2 added tokens, gossip keys, desired node states and preferred role holders, 3 revision
  /// history, 4 identity, 5 auxiliary records, 6 settings, 7 rights and 8 large-cluster settings. Older ones are still read.
  private static let version: UInt8 = 8

  public func snapshot() -> [UInt8] {
    var writer = ByteWriter(reserving: objectBytes + 4096)
    writer.uint8(Self.version)
    applied.encode(to: &writer)
    writer.varint(revision.number)
    writer.raw(history.bytes)
    encodeObjects(to: &writer)
    encodeRoles(to: &writer)
    encodeTrust(to: &writer)
    writer.count(addresses.count)
    for (host, address) in addresses.sorted(by: { $0.value < $1.value }) {
      AddressAllocation(host: host, address: address).encode(to: &writer)
    }
    writer.count(nodes.count)
    for (_, node) in nodes.sorted(by: { $0.key < $1.key }) { node.encode(to: &writer) }
    outcomes.encode(to: &writer)
    encodeMembership(to: &writer)
    revisions.encode(to: &writer)
    auxiliary.encode(to: &writer)
    writer.bool(identity != nil)
    identity?.encode(to: &writer)
    settings.encode(to: &writer)
    rights.encode(to: &writer)
    let digest = Digest(of: writer.bytes)
    writer.raw(digest.bytes)
    return writer.bytes
  }

  /// Restores what `snapshot()` wrote.
  public init(restoring bytes: [UInt8]) throws(ControlStateError) {
    guard bytes.count > Digest.byteCount, let first = bytes.first else { throw .corruptSnapshot("too short") }
    let body = Array(bytes.dropLast(Digest.byteCount))
    guard Digest(of: body).bytes == Array(bytes.suffix(Digest.byteCount)) else {
      throw .corruptSnapshot("its checksum does not match")
    }
    guard (1...Self.version).contains(first) else { throw .unknownVersion(first) }
    do { self = try Self.decode(body, version: first) } catch { throw .corruptSnapshot("\(error)") }
  }

  private static func decode(_ body: [UInt8], version: UInt8) throws(ByteError) -> ControlState {
    var reader = ByteReader(body.dropFirst())
    var state = ControlState()
    state.applied = try LogPosition(from: &reader)
    state.revision = LogIndex(try reader.boundedNumber())
    state.history = try Digest(from: &reader)
    try state.decodeObjects(from: &reader)
    try state.decodeRoles(from: &reader)
    try state.decodeTrust(from: &reader)
    let allocations = try reader.list(max: ControlLimits.serviceAddressesMax, AddressAllocation.init(from:))
    for allocation in allocations { state.addresses[allocation.host] = allocation.address }
    let nodes = try reader.list(max: ControlLimits.nodesMax, AdmittedNode.init(from:))
    for node in nodes { state.nodes[node.name] = node }
    state.outcomes = try RecentOutcomes(from: &reader)
    if version >= 2 { try state.decodeMembership(from: &reader) }
    if version >= 3 { state.revisions = try RevisionHistory(from: &reader) }
    if version >= 5 { state.auxiliary = try AuxiliaryStore(from: &reader) }
    let hasIdentity = version >= 5 ? try reader.bool() : version == 4
    if hasIdentity { state.identity = try ClusterIdentity(from: &reader) }
    if version >= 6 { state.settings = try ClusterSettings(from: &reader) }
    if version >= 7 { state.rights = try Rights(from: &reader) }
    try reader.finish()
    return state
  }

  // MARK: Parts

  private func encodeObjects(to writer: inout ByteWriter) {
    writer.count(objects.count)
    for (key, object) in sortedObjects {
      key.encode(to: &writer)
      object.encode(to: &writer)
    }
  }

  private mutating func decodeObjects(from reader: inout ByteReader) throws(ByteError) {
    for _ in 0..<(try reader.count(max: ControlLimits.objectsMax)) {
      let key = try RecordKey(from: &reader)
      let object = try ObjectRecord(from: &reader)
      objects[key] = object
      objectBytes += object.bytes.count
    }
  }

  private func encodeRoles(to writer: inout ByteWriter) {
    writer.count(Role.allCases.count)
    for role in Role.allCases {
      let state = roles[role]
      writer.uint8(role.rawValue)
      writer.string(state.holder?.string ?? "")
      writer.varint(state.epoch.number)
      writer.uint64(state.assignedAt)
      writer.string(state.reason)
    }
  }

  private mutating func decodeRoles(from reader: inout ByteReader) throws(ByteError) {
    for _ in 0..<(try reader.count(max: Role.allCases.count)) {
      let role = try Role(from: &reader)
      let holder = try reader.string(max: NodeName.bytesMax)
      let name = try? NodeName(holder)
      guard holder.isEmpty || name != nil else { throw .malformed }
      roles[role] = RoleState(
        holder: name, epoch: RoleEpoch(try reader.boundedNumber()), assignedAt: try reader.uint64(),
        reason: try reader.string(max: ControlLimits.noteBytesMax))
    }
  }

  private func encodeMembership(to writer: inout ByteWriter) {
    configuration.encode(to: &writer)
    writer.count(tokens.count)
    for token in tokens { token.encode(to: &writer) }
    writer.count(gossipKeys.count)
    for key in gossipKeys { key.encode(to: &writer) }
    writer.count(desiredStates.count)
    for (node, desiredState) in desiredStates.sorted(by: { $0.key < $1.key }) {
      writer.string(node.string)
      writer.uint8(desiredState.rawValue)
    }
    let preferences = Role.allCases.filter { roles[$0].preferred != nil }
    writer.count(preferences.count)
    for role in preferences {
      writer.uint8(role.rawValue)
      writer.string(roles[role].preferred?.string ?? "")
    }
  }

  private mutating func decodeMembership(from reader: inout ByteReader) throws(ByteError) {
    configuration = try ClusterConfiguration(from: &reader)
    tokens = try reader.list(max: ControlLimits.tokensMax, JoinToken.init(from:))
    gossipKeys = try reader.list(max: ControlLimits.gossipKeysMax, GossipKey.init(from:))
    for _ in 0..<(try reader.count(max: ControlLimits.nodesMax)) {
      let node = try reader.dnsLabel()
      guard let desiredState = DesiredNodeState(rawValue: try reader.uint8()) else { throw .malformed }
      desiredStates[node] = desiredState
    }
    for _ in 0..<(try reader.count(max: Role.allCases.count)) {
      let role = try Role(from: &reader)
      roles[role].preferred = try reader.dnsLabel()
    }
  }

  private func encodeTrust(to writer: inout ByteWriter) {
    writer.varint(trust.version.number)
    writer.count(trust.anchors.count)
    for anchor in trust.anchors {
      writer.string(anchor.node.string)
      writer.varint(anchor.added.number)
      writer.lengthPrefixed(anchor.certificate)
    }
  }

  private mutating func decodeTrust(from reader: inout ByteReader) throws(ByteError) {
    let version = LogIndex(try reader.boundedNumber())
    let anchors = try reader.list(max: ControlLimits.trustAnchorsMax) { r throws(ByteError) in
      let node = try r.dnsLabel()
      let added = LogIndex(try r.boundedNumber())
      let certificate = Array(try r.lengthPrefixed(max: CertificateLimits.bytesMax))
      return TrustAnchor(
        node: node, certificate: certificate, fingerprint: Digest(of: certificate), added: added)
    }
    trust = TrustAnchors(version: version, anchors: anchors)
  }
}

extension RecentOutcomes {
  fileprivate func encode(to writer: inout ByteWriter) {
    writer.count(order.count)
    for id in order {
      writer.uint64(id.high)
      writer.uint64(id.low)
      (self[id] ?? .unchanged(revision: .zero)).encode(to: &writer)
    }
  }

  fileprivate init(from reader: inout ByteReader) throws(ByteError) {
    self.init()
    for _ in 0..<(try reader.count(max: ControlLimits.outcomesMax)) {
      let id = TransactionID(high: try reader.uint64(), low: try reader.uint64())
      remember(try Outcome(from: &reader), for: id)
    }
  }
}

extension Outcome {
  /// Encodes the outcome, both for snapshots and for the response to the proposing node.
  public func encode(to writer: inout ByteWriter) {
    switch self {
    case .applied(let revision):
      writer.uint8(1)
      writer.varint(revision.number)
    case .unchanged(let revision):
      writer.uint8(2)
      writer.varint(revision.number)
    case .conflict(let revision):
      writer.uint8(3)
      writer.varint(revision.number)
    case .staleEpoch(let epoch):
      writer.uint8(4)
      writer.varint(epoch.number)
    case .limit(let limit):
      writer.uint8(5)
      writer.varint(UInt64(limit.rawValue))
    case .invalid(let reason):
      writer.uint8(6)
      writer.varint(UInt64(reason.rawValue))
    }
  }

  public init(from reader: inout ByteReader) throws(ByteError) {
    let kind = try reader.uint8()
    let number = try reader.boundedNumber()
    switch kind {
    case 1: self = .applied(revision: LogIndex(number))
    case 2: self = .unchanged(revision: LogIndex(number))
    case 3: self = .conflict(revision: LogIndex(number))
    case 4: self = .staleEpoch(current: RoleEpoch(number))
    case 5:
      guard let raw = UInt8(exactly: number), let limit = Limit(rawValue: raw) else { throw .malformed }
      self = .limit(limit)
    case 6:
      guard let raw = UInt8(exactly: number), let reason = Reason(rawValue: raw) else { throw .malformed }
      self = .invalid(reason)
    default: throw .malformed
    }
  }
}

extension ObjectRecord {
  func encode(to writer: inout ByteWriter) {
    writer.varint(created.number)
    writer.varint(version.number)
    writer.lengthPrefixed(bytes)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    created = LogIndex(try reader.boundedNumber())
    version = LogIndex(try reader.boundedNumber())
    bytes = Array(try reader.lengthPrefixed(max: ControlLimits.objectBytesMax))
  }
}
