import Primitives

extension ControlCommand {
  private static let version: UInt8 = 1

  /// The bytes of a log entry, whether or not they are within the limits of the decoder.
  public func encoded() -> [UInt8] {
    var writer = ByteWriter(reserving: 256)
    writer.uint8(Self.version)
    switch self {
    case .noop:
      writer.uint8(0)
    case .configuration(let change):
      writer.uint8(change.auxiliary == nil ? 1 : 18)
      change.encode(to: &writer)
      change.auxiliary?.encode(to: &writer)
    case .assignRole(let grant):
      writer.uint8(2)
      grant.encode(to: &writer)
    case .releaseRole(let role, let epoch):
      writer.uint8(3)
      writer.uint8(role.rawValue)
      writer.varint(epoch.number)
    case .addTrustAnchor(let node, let certificate):
      writer.uint8(4)
      writer.string(node.string)
      writer.lengthPrefixed(certificate)
    case .removeTrustAnchor(let fingerprint, let epoch):
      writer.uint8(5)
      writer.raw(fingerprint.bytes)
      writer.varint(epoch.number)
    case .allocateAddresses(let allocations, let epoch):
      writer.uint8(6)
      writer.varint(epoch.number)
      writer.count(allocations.count)
      for allocation in allocations { allocation.encode(to: &writer) }
    case .freeAddresses(let hosts, let epoch):
      writer.uint8(7)
      writer.varint(epoch.number)
      writer.count(hosts.count)
      for host in hosts { writer.string(host) }
    case .admitNode(let node):
      writer.uint8(8)
      node.encode(to: &writer)
    case .forgetNode(let name):
      writer.uint8(9)
      writer.string(name.string)
    case .createToken(let token):
      writer.uint8(10)
      token.encode(to: &writer)
    case .revokeToken(let id):
      writer.uint8(11)
      writer.uint64(id.number)
    case .joinByToken(let join):
      writer.uint8(12)
      join.encode(to: &writer)
    case .setDesiredState(let node, let desiredState):
      writer.uint8(13)
      writer.string(node.string)
      writer.uint8(desiredState.rawValue)
    case .transferRole(let role, let node):
      writer.uint8(14)
      writer.uint8(role.rawValue)
      writer.string(node.string)
    case .addGossipKey(let key):
      writer.uint8(15)
      key.encode(to: &writer)
    case .identify(let identity):
      writer.uint8(16)
      identity.encode(to: &writer)
    case .changeSecret(let change):
      writer.uint8(17)
      change.encode(to: &writer)
    case .changeSettings(let change):
      writer.uint8(19)
      change.encode(to: &writer)
    case .changeRights(let change):
      writer.uint8(20)
      change.encode(to: &writer)
    }
    return writer.bytes
  }

  public init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    guard try reader.uint8() == Self.version else { throw .malformed }
    self = try Self.command(kind: try reader.uint8(), from: &reader)
    try reader.finish()
  }

  private static func command(kind: UInt8, from reader: inout ByteReader) throws(ByteError) -> ControlCommand {
    switch kind {
    case 0: return .noop
    case 1: return .configuration(try ObjectTransaction(from: &reader))
    case 2: return .assignRole(try RoleGrant(from: &reader))
    case 3:
      let role = try Role(from: &reader)
      return .releaseRole(role, RoleEpoch(try reader.boundedNumber()))
    case 4:
      let node = try reader.dnsLabel()
      return .addTrustAnchor(
        node: node, certificate: Array(try reader.lengthPrefixed(max: CertificateLimits.bytesMax)))
    case 5:
      let fingerprint = try Digest(from: &reader)
      return .removeTrustAnchor(fingerprint: fingerprint, epoch: RoleEpoch(try reader.boundedNumber()))
    case 6:
      let epoch = RoleEpoch(try reader.boundedNumber())
      let allocations = try reader.list(max: ControlLimits.allocationsMax, AddressAllocation.init(from:))
      return .allocateAddresses(allocations, epoch: epoch)
    case 7:
      let epoch = RoleEpoch(try reader.boundedNumber())
      let hosts = try reader.list(max: ControlLimits.allocationsMax) { r throws(ByteError) in try r.hostName() }
      return .freeAddresses(hosts, epoch: epoch)
    case 8: return .admitNode(try AdmittedNode(from: &reader))
    case 9: return .forgetNode(try reader.dnsLabel())
    case 10: return .createToken(try JoinToken(from: &reader))
    case 11: return .revokeToken(JoinTokenID(try reader.uint64()))
    case 12: return .joinByToken(try TokenJoin(from: &reader))
    case 13:
      let node = try reader.dnsLabel()
      guard let desiredState = DesiredNodeState(rawValue: try reader.uint8()) else { throw .malformed }
      return .setDesiredState(node, desiredState)
    case 14:
      let role = try Role(from: &reader)
      return .transferRole(role, to: try reader.dnsLabel())
    case 15: return .addGossipKey(try GossipKey(from: &reader))
    case 16: return .identify(try ClusterIdentity(from: &reader))
    case 17: return .changeSecret(try SecretChange(from: &reader))
    case 18:
      var change = try ObjectTransaction(from: &reader)
      change.auxiliary = try AuxiliaryChange(from: &reader)
      return .configuration(change)
    case 19: return .changeSettings(try ClusterSettings(from: &reader))
    case 20: return .changeRights(try RightsChange(from: &reader))
    default: throw .malformed
    }
  }
}

extension ByteReader {
  /// A host name in lower-case ASCII, so that equal strings are equal bytes.
  mutating func hostName() throws(ByteError) -> String {
    let host = try string(max: ControlLimits.keyFieldBytesMax)
    let isPlain = host.utf8.allSatisfy { $0 > ASCII.space && $0 < ASCII.delete && !(ASCII.upperA...ASCII.upperZ).contains($0) }
    guard isPlain, !host.isEmpty else { throw .malformed }
    return host
  }

  mutating func address() throws(ByteError) -> ServiceAddress {
    guard let address = ServiceAddress(host: try uint16()) else { throw .malformed }
    return address
  }
}

extension ObjectTransaction {
  fileprivate func encode(to writer: inout ByteWriter) {
    writer.uint64(id.high)
    writer.uint64(id.low)
    writer.varint(epoch.number)
    writer.string(author)
    writer.bool(expectedRevision != nil)
    if let expectedRevision { writer.varint(expectedRevision.number) }
    writer.count(puts.count)
    for put in puts {
      put.key.encode(to: &writer)
      writer.lengthPrefixed(put.bytes)
    }
    writer.count(deletes.count)
    for key in deletes { key.encode(to: &writer) }
  }

  fileprivate init(from reader: inout ByteReader) throws(ByteError) {
    id = TransactionID(high: try reader.uint64(), low: try reader.uint64())
    epoch = RoleEpoch(try reader.boundedNumber())
    author = try reader.string(max: ControlLimits.noteBytesMax)
    expectedRevision = try reader.bool() ? LogIndex(try reader.boundedNumber()) : nil
    puts = try reader.list(max: ControlLimits.changesMax) { r throws(ByteError) in
      let key = try RecordKey(from: &r)
      return ObjectPut(key: key, bytes: Array(try r.lengthPrefixed(max: RaftLimits.commandBytesMax)))
    }
    deletes = try reader.list(max: ControlLimits.changesMax, RecordKey.init(from:))
  }
}

extension RoleGrant {
  fileprivate func encode(to writer: inout ByteWriter) {
    writer.uint8(role.rawValue)
    writer.string(holder.string)
    writer.varint(epoch.number)
    writer.uint64(at)
    writer.string(reason)
  }

  fileprivate init(from reader: inout ByteReader) throws(ByteError) {
    role = try Role(from: &reader)
    holder = try reader.dnsLabel()
    epoch = RoleEpoch(try reader.boundedNumber())
    at = try reader.uint64()
    reason = try reader.string(max: ControlLimits.noteBytesMax)
  }
}

extension AddressAllocation {
  func encode(to writer: inout ByteWriter) {
    writer.string(host)
    writer.uint16(address.host)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    host = try reader.hostName()
    address = try reader.address()
  }
}

extension AdmittedNode {
  func encode(to writer: inout ByteWriter) {
    writer.string(name.string)
    writer.string(address)
    writer.string(locality)
    writer.bool(canIssue)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    name = try reader.dnsLabel()
    address = try reader.string(max: ControlLimits.addressBytesMax)
    locality = try reader.string(max: ControlLimits.addressBytesMax)
    canIssue = try reader.bool()
  }
}
