import Primitives

extension RegistryEntry {
  /// The prefix of every signed payload, for domain separation from all other signatures.
  static let domain = Array("mesh-node/row/1\u{0}".utf8)
  private static let tombstoneFlag: UInt8 = 1

  /// The bytes that the owner signs and others verify, `domain` included.
  public func payload() -> [UInt8] {
    var writer = ByteWriter(appendingTo: Self.domain)
    writer.string(key.owner.string)
    writer.uint8(key.kind.rawValue)
    writer.string(key.namespace)
    writer.string(key.name)
    writer.varint(version.incarnation)
    writer.varint(version.sequence)
    switch content {
    case .tombstone(let deletedAt):
      writer.uint8(Self.tombstoneFlag)
      writer.varint(deletedAt)
    case .node(let entry):
      writer.uint8(0)
      entry.encode(into: &writer)
    case .workload(let entry):
      writer.uint8(0)
      entry.encode(into: &writer)
    case .addresses(let vipClaims):
      writer.uint8(0)
      VIPClaim.encode(vipClaims, into: &writer)
    case .opaque(let bytes):
      writer.uint8(0)
      writer.raw(bytes)
    }
    return writer.bytes
  }

  /// Reads a payload. Only the head must be understood; a body that is not becomes `.opaque`.
  public init(payload: [UInt8]) throws(ByteError) {
    guard payload.count <= RegistryLimits.payloadBytesMax else { throw .tooLong }
    var reader = ByteReader(payload)
    guard try reader.bytes(count: Self.domain.count).elementsEqual(Self.domain) else { throw .malformed }
    let owner = try reader.dnsLabel()
    let kind = EntryKind(rawValue: try reader.uint8())
    let namespace = try reader.string(max: RegistryLimits.entryNameBytesMax)
    let name = try reader.string(max: RegistryLimits.entryNameBytesMax)
    guard namespace.utf8.allSatisfy({ $0 < 0x80 }), name.utf8.allSatisfy({ $0 < 0x80 }) else { throw .malformed }
    guard kind != .node || (namespace.isEmpty && name.isEmpty) else { throw .malformed }
    let key = RegistryKey(owner: owner, kind: kind, namespace: namespace, name: name)
    let version = try EntryVersion(from: &reader)
    let flags = try reader.uint8()
    if flags == Self.tombstoneFlag, kind != .node {
      let deletedAt = try reader.varint()
      try reader.finish()
      self.init(key: key, version: version, content: .tombstone(deletedAtMilliseconds: deletedAt))
    } else {
      guard flags == 0 else { throw .malformed }
      let body = try reader.bytes(count: reader.remaining)
      self.init(key: key, version: version, content: try Self.content(of: key, body: body))
    }
  }

  private static func content(of key: RegistryKey, body: ArraySlice<UInt8>) throws(ByteError) -> Content {
    switch key.kind {
    case .node: return .node(try NodeRegistryEntry(decoding: body))
    case .workload:
      // A newer version may have written this entry, so keep it opaque and forward it to nodes that understand it.
      guard let entry = try? WorkloadRegistryEntry(decoding: body), entry.namespace.string == key.namespace,
        entry.name.string == key.name
      else { return .opaque(Array(body)) }
      return .workload(entry)
    case .addresses: return (try? VIPClaim.decode(body)).map(Content.addresses) ?? .opaque(Array(body))
    default: return .opaque(Array(body))
    }
  }
}

extension EntryVersion {
  func encode(into writer: inout ByteWriter) {
    writer.varint(incarnation)
    writer.varint(sequence)
  }
  init(from reader: inout ByteReader) throws(ByteError) {
    let incarnation = try reader.incarnation()
    let sequence = try reader.varint()
    // Reject an implausibly high sequence number, which would leave the owner unable to write a newer entry.
    guard sequence <= MembershipLimits.incarnationMax else { throw .malformed }
    self.init(incarnation: incarnation, sequence: sequence)
  }
}

extension NodeRegistryEntry {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.count(certificates.count)
    for certificate in certificates { writer.lengthPrefixed(certificate) }
    writer.uint16(meshPort)
    writer.uint16(protocols.min)
    writer.uint16(protocols.max)
    writer.varint(revisionServed)
    writer.varint(trustBundleVersion)
    floor.encode(into: &writer)
    writer.uint16(commandVersion)
    writer.lengthPrefixed(secretCheck)
    writer.uint64(authorities.trusted)
    writer.uint64(authorities.certified)
    writer.count(unreachableFrom.count)
    for node in unreachableFrom { writer.string(node.string) }
    writer.count(authorities.issuers.count)
    for issuer in authorities.issuers { writer.uint64(issuer) }
    if let programVersion { writer.string(programVersion) }
  }

  /// Ignores trailing fields from newer versions, because every version must be able to verify registry entries.
  fileprivate init(decoding bytes: ArraySlice<UInt8>) throws(ByteError) {
    var reader = ByteReader(bytes)
    var certificates: [[UInt8]] = []
    for _ in 0..<(try reader.count(max: RegistryLimits.certificatesMax)) {
      certificates.append(Array(try reader.lengthPrefixed(max: CertificateLimits.bytesMax)))
    }
    let meshPort = try reader.uint16()
    let protocols = try reader.protocolRange()
    let revision = try reader.varint()
    self.init(
      certificates: certificates, meshPort: meshPort, protocols: protocols, revisionServed: revision,
      trustBundleVersion: try reader.varint())
    floor = try EntryVersion(from: &reader)
    // A stored entry may end before any of the following groups of fields.
    guard !reader.isAtEnd else { return }
    commandVersion = try reader.uint16()
    secretCheck = Array(try reader.lengthPrefixed(max: MembershipLimits.secretCheckBytesMax))
    guard !reader.isAtEnd else { return }
    authorities = AuthorityUse(trusted: try reader.uint64(), certified: try reader.uint64())
    guard !reader.isAtEnd else { return }
    for _ in 0..<(try reader.count(max: MembershipLimits.witnessesMax)) { unreachableFrom.append(try reader.dnsLabel()) }
    guard !reader.isAtEnd else { return }
    for _ in 0..<(try reader.count(max: RegistryLimits.issuersMax)) { authorities.issuers.append(try reader.uint64()) }
    if !reader.isAtEnd { programVersion = try reader.string(max: RegistryLimits.programVersionBytesMax) }
  }
}

extension WorkloadRegistryEntry {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.string(name.string)
    writer.string(namespace.string)
    writer.string(service.string)
    writer.string(serviceAccount.string)
    writer.count(labels.count)
    for label in labels {
      writer.string(label.key)
      writer.string(label.value)
    }
    writer.string(address)
    writer.count(ports.count)
    for port in ports { port.encode(into: &writer) }
    writer.string(locality)
    writer.uint32(weight)
    writer.uint8(health.rawValue)
    writer.bool(isGateway)
    writer.varint(createdAtMilliseconds)
  }

  fileprivate init(decoding bytes: ArraySlice<UInt8>) throws(ByteError) {
    var reader = ByteReader(bytes)
    let name = try reader.dnsLabel()
    let namespace = try reader.dnsLabel()
    let service = try reader.dnsLabel()
    let account = try reader.dnsLabel()
    var labels: [Label] = []
    for _ in 0..<(try reader.count(max: RegistryLimits.labelsMax)) {
      let key = try reader.string(max: RegistryLimits.labelKeyBytesMax)
      labels.append(Label(key: key, value: try reader.string(max: RegistryLimits.labelValueBytesMax)))
    }
    let address = try reader.string(max: MembershipLimits.addressBytesMax)
    let ports = try reader.list(max: RegistryLimits.portsMax, Port.init(from:))
    let locality = try reader.string(max: MembershipLimits.localityBytesMax)
    let weight = try reader.uint32()
    guard weight <= RegistryLimits.weightMax, let health = WorkloadHealth(rawValue: try reader.uint8()) else {
      throw .malformed
    }
    let isGateway = try reader.bool()
    self.init(
      name: name, namespace: namespace, service: service, serviceAccount: account, labels: labels, address: address,
      ports: ports, locality: locality, weight: weight, health: health, isGateway: isGateway,
      createdAtMilliseconds: try reader.varint())
    try reader.finish()
  }
}

extension WorkloadRegistryEntry.Port {
  fileprivate func encode(into writer: inout ByteWriter) {
    writer.string(name)
    writer.bool(servicePort != nil)
    if let servicePort { writer.uint16(servicePort) }
    writer.uint16(port)
    writer.string(appProtocol)
  }

  fileprivate init(from reader: inout ByteReader) throws(ByteError) {
    let name = try reader.string(max: DNSLabel.bytesMax)
    let servicePort = try reader.bool() ? try reader.uint16() : nil
    let port = try reader.uint16()
    self.init(
      name: name, servicePort: servicePort, port: port, appProtocol: try reader.string(max: RegistryLimits.protocolBytesMax))
  }
}
