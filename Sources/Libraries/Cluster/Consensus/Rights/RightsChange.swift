import Primitives

/// One change of the cluster's `Rights`. Only control nodes propose them.
public enum RightsChange: Hashable, Sendable {
  case harden(Bool)
  /// Replaces the workload identities that an existing worker node may host.
  case grant(NodeName, WorkerGrant)
  /// Adds a kubeconfig. If `confining` is set, its namespaces become team namespaces (`Rights.teams`).
  case recordKubeconfig(KubeconfigRecord, confining: Bool)
  case revokeKubeconfig(String)
  /// Takes a namespace back from its team, and revokes the kubeconfigs that name it.
  case releaseNamespace(DNSLabel)
  case createToken(JoinToken, TokenTerms)
  /// Sets the control key, before a worker token is created or after a key rotation. Revokes all unsigned join tokens.
  case expectWorkers(controlKey: [UInt8], listed: [NodeName])

  func encode(to writer: inout ByteWriter) {
    switch self {
    case .recordKubeconfig(let record, let confining):
      writer.uint8(10)
      record.encode(to: &writer)
      writer.bool(confining)
    case .revokeKubeconfig(let id):
      writer.uint8(11)
      writer.string(id)
    case .releaseNamespace(let namespace):
      writer.uint8(12)
      writer.label(namespace)
    case .harden(let isHardened):
      writer.uint8(1)
      writer.bool(isHardened)
    case .grant(let node, let grant):
      writer.uint8(2)
      writer.string(node.string)
      grant.encode(to: &writer)
    case .createToken(let token, let terms):
      writer.uint8(3)
      token.encode(to: &writer)
      terms.encode(to: &writer)
    case .expectWorkers(let controlKey, let listed):
      writer.uint8(4)
      writer.lengthPrefixed(controlKey)
      writer.names(listed)
    }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    switch try reader.uint8() {
    case 1: self = .harden(try reader.bool())
    case 2: self = .grant(try reader.dnsLabel(), try WorkerGrant(from: &reader))
    case 10: self = .recordKubeconfig(try KubeconfigRecord(from: &reader), confining: try reader.bool())
    case 11: self = .revokeKubeconfig(try reader.string(max: ControlLimits.noteBytesMax))
    case 12: self = .releaseNamespace(try reader.label())
    case 3: self = .createToken(try JoinToken(from: &reader), try TokenTerms(from: &reader))
    case 4:
      self = .expectWorkers(
        controlKey: Array(try reader.lengthPrefixed(max: TokenTerms.keyBytesMax)), listed: try reader.names())
    default: throw .malformed
    }
  }
}

extension ControlState {
  mutating func changeRights(_ change: RightsChange, at index: LogIndex) -> Outcome {
    let before = rights
    switch change {
    case .harden(let isHardened): rights.isHardened = isHardened
    case .recordKubeconfig(let record, let confining):
      guard rights.add(record, confining: confining) else { return .limit(.kubeconfigs) }
    case .revokeKubeconfig(let id): rights.revokeKubeconfigs { $0.id == id }
    case .releaseNamespace(let namespace):
      rights.teams.remove(namespace)
      rights.revokeKubeconfigs { $0.namespaces.contains(namespace) }
    case .grant(let node, let grant):
      guard rights.isWorker(node), !needsToken(node) else { return .invalid(.unknownNode) }
      // Bump the trust bundle version, since a worker's allowed identities determine which of its certificates are valid.
      if rights.workers.updateValue(grant, forKey: node) != grant { trust.version = index }
    case .createToken(let token, let terms): return createToken(token, terms)
    case .expectWorkers(let controlKey, let listed):
      // Bump the bundle version, which registry entries report, to show which nodes are ready for workers.
      if rights.admissions.controlKey.isEmpty, !controlKey.isEmpty { trust.version = index }
      expectWorkers(controlKey: controlKey, listed: listed)
    }
    revokeUnsignedTokens()
    return rights == before ? .unchanged(revision: revision) : .applied(revision: revision)
  }
}
