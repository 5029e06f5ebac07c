import Primitives

extension ControlState {
  /// Carries out a committed command, and reports its outcome and the parts of the state that it touched.
  mutating func perform(_ command: ControlCommand, at position: LogPosition) -> AppliedEntry {
    let outcome: Outcome
    var touched: AppliedEntry.Touched = []
    switch command {
    case .noop: outcome = .unchanged(revision: revision)
    case .configuration(let change):
      outcome = answer(change, at: position.index)
      let madeRevision: Bool = revision == position.index
      let isOnlyAuxiliary: Bool = change.auxiliary != nil && !madeRevision
      touched = isOnlyAuxiliary ? .auxiliary : .objects
    case .assignRole(let grant):
      outcome = assign(grant)
      touched = .roles
    case .releaseRole(let role, let epoch):
      outcome = release(role, epoch)
      touched = .roles
    case .addTrustAnchor(let node, let certificate):
      outcome = needsToken(node) ? .invalid(.unknownNode) : addAnchor(node, certificate, at: position.index)
      touched = .trust
    case .removeTrustAnchor(let fingerprint, let epoch):
      outcome = removeAnchor(fingerprint, epoch, at: position.index)
      touched = .trust
    case .allocateAddresses(let allocations, let epoch):
      outcome = allocate(allocations, epoch)
      touched = .addresses
    case .freeAddresses(let hosts, let epoch):
      outcome = free(hosts, epoch)
      touched = .addresses
    case .admitNode(let node):
      outcome = needsToken(node.name) ? .invalid(.unknownNode) : admit(node)
      touched = .nodes
    case .forgetNode(let name):
      outcome = forget(name, at: position.index)
      touched = [.nodes, .trust, .roles]
    case .createToken(let token):
      outcome = rights.demandsSignatures ? .invalid(.unsignedToken) : createToken(token)
      touched = .nodes
    case .revokeToken(let id):
      outcome = revokeToken(id)
      touched = .nodes
    case .joinByToken(let join):
      outcome = self.join(join, at: position.index)
      touched = [.nodes, .trust]
    case .setDesiredState(let node, let desiredState):
      outcome = setDesiredState(desiredState, of: node)
      touched = .nodes
    case .transferRole(let role, let node):
      outcome = prefer(node, for: role)
      touched = .roles
    case .addGossipKey(let key):
      outcome = addGossipKey(key)
      touched = .nodes
    case .identify(let identity):
      outcome = identify(identity)
      touched = [.nodes, .trust]
    case .changeSecret(let change):
      outcome = changeSecret(change)
      touched = [.nodes, .trust]
    case .changeSettings(let change):
      outcome = changeSettings(change)
      touched = [.nodes, .trust]
    case .changeRights(let change):
      let kubeconfigs = rights.kubeconfigs
      outcome = changeRights(change, at: position.index)
      touched = [.nodes, .trust]
      if rights.kubeconfigs != kubeconfigs {
        auxiliary.advance(to: position.index)
        touched.insert(.auxiliary)
      }
    }
    let isApplied = if case .applied = outcome { true } else { false }
    return AppliedEntry(position: position, outcome: outcome, touched: isApplied ? touched : [])
  }

  private func isStale(_ epoch: RoleEpoch, for role: Role) -> Bool { epoch != roles[role].epoch && !mutated(.forgetFences) }

  // MARK: Configuration

  /// Applies a transaction at most once. A repeated transaction gets the outcome of its first attempt.
  private mutating func answer(_ change: ObjectTransaction, at index: LogIndex) -> Outcome {
    if let first = outcomes[change.id] { return first }
    let outcome = write(change, at: index)
    // Do not remember a stale-epoch outcome, because the same request may be retried in the next epoch.
    if case .staleEpoch = outcome { return outcome }
    outcomes.remember(outcome, for: change.id)
    return outcome
  }

  /// Speculatively applies a change proposed at `index`, so that the next can be validated before it commits. Only objects,
  /// revisions and the deduplication cache change.
  public mutating func applyPending(_ change: ObjectTransaction, at index: LogIndex) { _ = answer(change, at: index) }

  /// Applies all of a transaction or nothing. It makes a new revision only if a configuration object really changes.
  private mutating func write(_ change: ObjectTransaction, at index: LogIndex) -> Outcome {
    if isStale(change.epoch, for: .configuration) { return .staleEpoch(current: roles[.configuration].epoch) }
    if let expected = change.expectedRevision, expected != revision { return .conflict(revision: revision) }
    let puts = change.puts.filter { objects[$0.key]?.bytes != $0.bytes }
    let deletes = change.deletes.filter { objects[$0] != nil }
    if let refusal = refusal(of: change, puts: puts, deletes: deletes) { return refusal }
    writeAuxiliary(change, at: index)
    guard !puts.isEmpty || !deletes.isEmpty else {
      let wroteAuxiliary: Bool = auxiliary.revision == index
      return wroteAuxiliary ? .applied(revision: revision) : .unchanged(revision: revision)
    }
    let changed = (puts.map(\.key) + deletes).sorted()
    revisions.append(
      ConfigurationRevision(
        number: index, previous: revision, author: change.author,
        changes: changed.map { ConfigurationRevision.Change(key: $0, before: objects[$0]) }))
    for key in deletes { objectBytes -= objects.removeValue(forKey: key)?.bytes.count ?? 0 }
    for put in puts {
      let old = objects[put.key]
      objects[put.key] = ObjectRecord(bytes: put.bytes, created: old?.created ?? index, version: index)
      objectBytes += put.bytes.count - (old?.bytes.count ?? 0)
    }
    revision = index
    return .applied(revision: index)
  }

  /// Returns the limit that the change would exceed, assuming that all its puts and deletes take effect.
  public func limit(passedBy change: ObjectTransaction) -> Outcome.Limit? {
    if case .limit(let limit)? = refusal(of: change, puts: change.puts, deletes: change.deletes) { limit } else { nil }
  }

  /// Returns why the transaction is refused, or nil. `puts` and `deletes` are the parts of it that would take effect.
  private func refusal(of change: ObjectTransaction, puts: [ObjectPut], deletes: [RecordKey]) -> Outcome? {
    guard change.puts.count + change.deletes.count <= ControlLimits.changesMax else { return .limit(.changes) }
    let keys = change.puts.map(\.key) + change.deletes
    guard Set(keys).count == keys.count else { return .invalid(.duplicateKey) }
    guard change.puts.allSatisfy({ $0.bytes.count <= ControlLimits.objectBytesMax }) else { return .limit(.objectBytes) }
    let created = puts.count { objects[$0.key] == nil }
    guard objects.count + created - deletes.count <= ControlLimits.objectsMax else { return .limit(.objects) }
    let grown = puts.reduce(0) { $0 + $1.bytes.count - (objects[$1.key]?.bytes.count ?? 0) }
    let freed = deletes.reduce(0) { $0 + (objects[$1]?.bytes.count ?? 0) }
    let allBytes = objectBytes + grown - freed + auxiliaryBytes(after: change)
    guard allBytes <= ControlLimits.objectsBytesMax else { return .limit(.allBytes) }
    return change.auxiliary.flatMap { refusal(of: $0) }
  }

  // MARK: Roles

  private mutating func assign(_ grant: RoleGrant) -> Outcome {
    let current = roles[grant.role].epoch
    guard grant.epoch == current.next, grant.epoch > current else { return .staleEpoch(current: current) }
    guard !rights.isWorker(grant.holder) else { return .invalid(.workerHoldsNoRole) }
    roles[grant.role] = RoleState(holder: grant.holder, epoch: grant.epoch, assignedAt: grant.at, reason: grant.reason)
    return .applied(revision: revision)
  }

  /// Keeps the epoch. The former holder is fenced only when the next one is assigned, and there is no holder in between.
  private mutating func release(_ role: Role, _ epoch: RoleEpoch) -> Outcome {
    guard !isStale(epoch, for: role) else { return .staleEpoch(current: roles[role].epoch) }
    guard roles[role].holder != nil else { return .unchanged(revision: revision) }
    roles[role].holder = nil
    return .applied(revision: revision)
  }

  // MARK: Trust

  mutating func addAnchor(_ node: NodeName, _ certificate: [UInt8], at index: LogIndex) -> Outcome {
    guard !certificate.isEmpty else { return .invalid(.emptyCertificate) }
    let fingerprint = Digest(of: certificate)
    guard !trust.anchors.contains(where: { $0.fingerprint == fingerprint }) else { return .unchanged(revision: revision) }
    guard trust.anchors.count < settings.authoritiesMax, trust.anchors(of: node).count < ControlLimits.trustAnchorsPerNodeMax
    else { return .limit(.trustAnchors) }
    trust.add(TrustAnchor(node: node, certificate: certificate, fingerprint: fingerprint, added: index))
    return .applied(revision: revision)
  }

  private mutating func removeAnchor(_ fingerprint: Digest, _ epoch: RoleEpoch, at index: LogIndex) -> Outcome {
    if isStale(epoch, for: .certificateAuthority) { return .staleEpoch(current: roles[.certificateAuthority].epoch) }
    guard trust.remove(at: index, where: { $0.fingerprint == fingerprint }) else { return .unchanged(revision: revision) }
    return .applied(revision: revision)
  }

  // MARK: Addresses and nodes

  private mutating func allocate(_ allocations: [AddressAllocation], _ epoch: RoleEpoch) -> Outcome {
    if isStale(epoch, for: .discovery) { return .staleEpoch(current: roles[.discovery].epoch) }
    let new = allocations.filter { addresses[$0.host] != $0.address }
    guard !new.isEmpty else { return .unchanged(revision: revision) }
    guard addresses.count + new.count <= ControlLimits.serviceAddressesMax else { return .limit(.addresses) }
    var taken: Set<ServiceAddress> = []
    for allocation in new {
      // An address once given stays: applications and resolvers remember it.
      guard addresses[allocation.host] == nil, !addresses.isTaken(allocation.address), taken.insert(allocation.address).inserted
      else {
        return .invalid(.addressTaken)
      }
    }
    guard Set(new.map(\.host)).count == new.count else { return .invalid(.duplicateKey) }
    for allocation in new { addresses[allocation.host] = allocation.address }
    return .applied(revision: revision)
  }

  private mutating func free(_ hosts: [String], _ epoch: RoleEpoch) -> Outcome {
    if isStale(epoch, for: .discovery) { return .staleEpoch(current: roles[.discovery].epoch) }
    let known = hosts.filter { addresses[$0] != nil }
    for host in known { addresses[host] = nil }
    return known.isEmpty ? .unchanged(revision: revision) : .applied(revision: revision)
  }

  mutating func admit(_ node: AdmittedNode) -> Outcome {
    guard nodes[node.name] != node else { return .unchanged(revision: revision) }
    guard nodes[node.name] != nil || nodes.count < ControlLimits.nodesMax else { return .limit(.nodes) }
    nodes[node.name] = node
    return .applied(revision: revision)
  }

  /// Picks unused addresses for hosts that have none, for the discovery role to propose. It probes linearly from the name's hash,
  /// so that a host usually gets the same address in every cluster.
  public func freeAddresses(for hosts: [String]) -> [AddressAllocation] {
    var taken: Set<ServiceAddress> = []
    var allocations: [AddressAllocation] = []
    for host in Set(hosts).sorted() where addresses[host] == nil {
      guard addresses.count + taken.count < ControlLimits.serviceAddressesMax, allocations.count < ControlLimits.allocationsMax
      else {
        break
      }
      let digest = Digest(of: Array(host.utf8)).bytes
      var candidate = UInt16(digest[0]) << 8 | UInt16(digest[1])
      while true {
        if let address = ServiceAddress(host: candidate), !addresses.isTaken(address), taken.insert(address).inserted {
          allocations.append(AddressAllocation(host: host, address: address))
          break
        }
        candidate &+= 1
      }
    }
    return allocations
  }
}
