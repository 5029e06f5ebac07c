import Primitives

extension Registry {
  /// Publishes this node's own entry. If its certificates have changed, all its other entries are signed again.
  public mutating func publish(
    node: NodeRegistryEntry, sign: Sign, at now: Instant, into effects: inout [Effect]
  ) throws(PublishError) {
    let previous = owners[owner]
    var entry = node
    // A floor at this process's first version voids the entries of earlier processes. The floor never falls.
    let wantedFloor: EntryVersion = keepsPreviousEntries ? .zero : EntryVersion(incarnation: incarnation, sequence: 1)
    entry.floor = max(previous?.floor ?? .zero, wantedFloor)
    var written = [try write(.node(entry), key: .node(owner), sign: sign, at: now)]
    if let previous, !previous.certificates.isEmpty, previous.certificates != node.certificates {
      written += try rewriteOthers(sign: sign, at: now)
    }
    push(written, into: &effects)
  }

  /// Publishes a workload of this node, or replaces what it published under the same name.
  public mutating func publish(
    workload: WorkloadRegistryEntry, sign: Sign, at now: Instant, into effects: inout [Effect]
  ) throws(PublishError) {
    guard owners[owner]?.node != nil else { throw .nodeEntryMissing }
    let key = RegistryKey.workload(owner, namespace: workload.namespace, name: workload.name)
    push([try write(.workload(workload), key: key, sign: sign, at: now)], into: &effects)
  }

  /// Publishes this node's claims on all gateway VIPs.
  public mutating func publish(
    addresses: [VIPClaim], sign: Sign, at now: Instant, into effects: inout [Effect]
  ) throws(PublishError) {
    guard owners[owner]?.node != nil else { throw .nodeEntryMissing }
    push([try write(.addresses(addresses), key: .addresses(owner), sign: sign, at: now)], into: &effects)
  }

  /// Publishes opaque entries in one push, where nil withdraws an entry. If one is refused, the earlier ones stay published.
  public mutating func publish(
    opaque entries: [(key: RegistryKey, body: [UInt8]?)], sign: Sign, at now: Instant, into effects: inout [Effect]
  ) throws(PublishError) {
    guard owners[owner]?.node != nil else { throw .nodeEntryMissing }
    var written: [Written] = []
    defer { push(written, into: &effects) }
    for (key, body) in entries {
      guard key.owner == owner, [.border, .floatingAddress, .maintenance].contains(key.kind) else { throw .invalid(key) }
      let content: RegistryEntry.Content = body.map(RegistryEntry.Content.opaque) ?? .tombstone(deletedAtMilliseconds: 0)
      if entry(key)?.content != content { written.append(try write(content, key: key, sign: sign, at: now)) }
    }
  }

  /// Replaces a workload of this node by a tombstone; false when there is none.
  @discardableResult
  public mutating func withdraw(
    namespace: DNSLabel, name: DNSLabel, deletedAtMilliseconds: UInt64, sign: Sign, at now: Instant,
    into effects: inout [Effect]
  ) throws(PublishError) -> Bool {
    let key = RegistryKey.workload(owner, namespace: namespace, name: name)
    guard let stored = owners[owner]?.byKey[key], !stored.entry.isTombstone else { return false }
    let tombstone = RegistryEntry.Content.tombstone(deletedAtMilliseconds: deletedAtMilliseconds)
    push([try write(tombstone, key: key, sign: sign, at: now)], into: &effects)
    return true
  }

  /// Drops this node's tombstones by republishing its live entries, then its node entry with a version floor below them.
  public mutating func compact(sign: Sign, at now: Instant, into effects: inout [Effect]) throws(PublishError) {
    compactionAnnounced = false
    guard case .node(var node)? = owners[owner]?.node?.entry.content else { throw .nodeEntryMissing }
    node.floor = EntryVersion(incarnation: incarnation, sequence: sequence + 1)
    var written = try rewriteOthers(sign: sign, at: now)
    written.append(try write(.node(node), key: .node(owner), sign: sign, at: now))
    push(written, into: &effects)
  }

  /// Switches to a higher incarnation, after `EntryRejection.ownEntryAhead` or after SWIM has raised its own.
  public mutating func raiseIncarnation(
    to higher: UInt64, sign: Sign, at now: Instant, into effects: inout [Effect]
  ) throws(PublishError) {
    guard higher > incarnation, higher <= MembershipLimits.incarnationMax else { return }
    incarnation = higher
    sequence = 0
    if owners[owner]?.node != nil { try compact(sign: sign, at: now, into: &effects) }
  }

  /// Republishes all live entries except the node entry with new versions.
  private mutating func rewriteOthers(sign: Sign, at now: Instant) throws(PublishError) -> [Written] {
    var written: [Written] = []
    for stored in owners[owner]?.inOrder ?? [] where stored.entry.key.kind != .node && !stored.entry.isTombstone {
      written.append(try write(stored.entry.content, key: stored.entry.key, sign: sign, at: now))
    }
    return written
  }

  struct Written {
    let signed: SignedEntry
    let changes: [RegistryChange]
  }

  private mutating func write(
    _ content: RegistryEntry.Content, key: RegistryKey, sign: Sign, at now: Instant
  ) throws(PublishError) -> Written {
    let entry = RegistryEntry(
      key: key, version: EntryVersion(incarnation: incarnation, sequence: sequence + 1), content: content)
    let payload = entry.payload()
    // Reject an entry that peers would refuse or misread here at its source, where it can be fixed.
    guard let read = try? RegistryEntry(payload: payload), read == entry else { throw .invalid(key) }
    guard let signature = sign(payload), signature.count <= RegistryLimits.signatureBytesMax else { throw .signing }
    let signed = SignedEntry(payload: payload, signature: signature)
    guard hasRoom(for: key, signed) else { throw .quota }
    sequence += 1
    return Written(signed: signed, changes: store(entry, signed, at: now))
  }

  func hasRoom(for key: RegistryKey, _ signed: SignedEntry) -> Bool {
    guard bytes + signed.bytes <= RegistryLimits.registryBytesMax else { return false }
    guard let entries = owners[key.owner] else { return owners.count < RegistryLimits.ownersMax }
    guard entries.bytes(afterStoring: signed, for: key) <= RegistryLimits.bytesPerOwnerMax else { return false }
    return entries.byKey[key] != nil || entries.byKey.count < RegistryLimits.entriesPerOwnerMax
  }

  /// Pushes the entries to peers at once, which forward them to the remaining nodes.
  private mutating func push(_ written: [Written], into effects: inout [Effect]) {
    send(written.map(\.signed), toAsManyAs: configuration.pushFanout, except: nil, into: &effects)
    let changes = written.flatMap(\.changes)
    if !changes.isEmpty { effects.append(.changed(changes)) }
  }

  mutating func send(_ entries: [SignedEntry], toAsManyAs count: Int, except: NodeName?, into effects: inout [Effect]) {
    guard !entries.isEmpty else { return }
    for peer in choosePeers(count, except: except) {
      for page in Self.pages(of: entries) { effects.append(.send(.entries(page, continuations: []), to: peer)) }
    }
  }

  /// Picks random peers in time independent of the cluster's size, because every node does this for every entry.
  private mutating func choosePeers(_ count: Int, except: NodeName?) -> [NodeName] {
    let peers: [NodeName] = neighbourhood?.neighbours ?? peers
    guard peers.count > 2 * count + 1 else {
      var all = peers.filter { $0 != except }
      if all.count > count { generator.shuffle(&all) }
      return Array(all.prefix(count))
    }
    var chosen: [Int] = []
    while chosen.count < count {
      let index = generator.index(below: peers.count)
      if !chosen.contains(index), peers[index] != except { chosen.append(index) }
    }
    return chosen.map { peers[$0] }
  }

  static func pages(of entries: [SignedEntry]) -> [[SignedEntry]] {
    var pages: [[SignedEntry]] = []
    var page: [SignedEntry] = []
    var bytes = 0
    for entry in entries {
      if !page.isEmpty, page.count == RegistryLimits.entriesPerMessageMax || bytes + entry.bytes > RegistryLimits.pageBytesMax {
        pages.append(page)
        page = []
        bytes = 0
      }
      page.append(entry)
      bytes += entry.bytes
    }
    if !page.isEmpty { pages.append(page) }
    return pages
  }
}
