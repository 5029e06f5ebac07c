import Primitives

extension Registry {
  /// Updates the list of live peers, which excludes this node and may be in any order.
  public mutating func peersChanged(_ live: [NodeName], at now: Instant) {
    let others = live.filter { $0 != owner }
    let isSorted = zip(others, others.dropFirst()).allSatisfy { $0 < $1 }
    let hadPeers = !peers.isEmpty
    peers = isSorted ? others : others.sorted()
    if !hadPeers, !peers.isEmpty, !hasSynchronised { nextCompareAt = now }
  }

  /// Handles a registry digest gossiped by a peer, and schedules an anti-entropy sync if it differs from ours.
  public mutating func heard(digest: UInt64, from peer: NodeName, at now: Instant, into effects: inout [Effect]) {
    guard digest != digestHash, now >= compareAllowedAt, peers.contains(peer) else { return }
    // Prefer syncing with a neighbour: they have any entry that this node lacks, and a lagging peer syncs with its own.
    let neighbours: [NodeName] = neighbourhood?.neighbours ?? []
    let isLinkedToPeer: Bool = neighbours.isEmpty || neighbours.contains(peer)
    let partner: NodeName = isLinkedToPeer ? peer : neighbours[generator.index(below: neighbours.count)]
    guard pulls[partner] == nil else { return }
    compare(with: partner, at: now, into: &effects)
    idleComparisons += 1
  }

  /// Runs any timed work that is due.
  public mutating func tick(at now: Instant, into effects: inout [Effect]) {
    forwardWhatIsDue(at: now, into: &effects)
    for peer in pulls.keys.sorted() {
      if let pull = pulls[peer], now >= pull.until { pulls[peer] = nil }
    }
    if now >= nextCompareAt {
      let base = configuration.compareInterval * scale(above: 32)
      nextCompareAt = now + generator.duration(in: (base * 3 / 4)...(base * 5 / 4))
      // Include the voters, so that neighbours cannot withhold entries from this node.
      let partners: [NodeName] = neighbourhood?.linked.filter(peers.contains) ?? peers
      if !partners.isEmpty { compare(with: partners[generator.index(below: partners.count)], at: now, into: &effects) }
      announceCompaction(at: now, into: &effects)
    }
  }

  /// When to call `tick` at the latest.
  public var nextDeadline: Instant { pulls.values.reduce(min(nextCompareAt, unforwarded.dueAt)) { min($0, $1.until) } }

  private mutating func announceCompaction(at now: Instant, into effects: inout [Effect]) {
    guard !compactionAnnounced, let tombstones = owners[owner]?.tombstones, let oldest = tombstones.first else { return }
    guard tombstones.count > configuration.tombstonesMax || now >= oldest.storedAt + configuration.tombstoneLife else { return }
    compactionAnnounced = true
    effects.append(.compactionDue)
  }

  /// Scales the anti-entropy interval with the number of owners, so that its cost per second stays constant. Gossip still reveals
  /// differences in between.
  private func scale(above owners: Int) -> Int { max(1, ownerNames.count / owners) }

  /// Starts a sync with a peer. The pause before gossip may start the next one doubles with each fruitless sync.
  private mutating func compare(with peer: NodeName, at now: Instant, into effects: inout [Effect]) {
    let gap = configuration.compareGap * scale(above: 64) * (1 << min(idleComparisons, 6))
    compareAllowedAt = now + min(gap + gracePeriod.perRound * 2, configuration.compareInterval)
    pulls[peer] = Pull(until: now + configuration.pullTimeout + gracePeriod)
    sendDigest(to: peer, wantsReply: true, into: &effects)
  }

  /// Sends the digest in parts, each compared on arrival. Only the last part requests a reply.
  private func sendDigest(to peer: NodeName, wantsReply: Bool, into effects: inout [Effect]) {
    let all = digest
    let size = RegistryLimits.digestOwnersMax
    guard !all.isEmpty else {
      effects.append(.send(.digest([], wantsReply: wantsReply), to: peer))
      return
    }
    for start in stride(from: 0, to: all.count, by: size) {
      let end = min(start + size, all.count)
      effects.append(.send(.digest(Array(all[start..<end]), wantsReply: wantsReply && end == all.count), to: peer))
    }
  }

  /// A summary of each owner's entries, sorted by name.
  public var digest: [RegistryMessage.OwnerDigest] {
    ownerNames.compactMap { name in
      owners[name].map { RegistryMessage.OwnerDigest(owner: name, version: $0.version, hash: $0.hash) }
    }
  }

  /// Returns requests for the entries that a peer with this digest has and this node lacks.
  ///
  /// If the peer has a higher version for an owner, the entries after this node's version are requested. If the versions are
  /// equal but the hashes differ, an earlier entry was missed, so all of that owner's entries are requested. If this node has
  /// the higher version, it requests nothing, because the peer will pull the difference.
  public func missing(comparedTo theirs: [RegistryMessage.OwnerDigest]) -> [RegistryMessage.OwnerRequest] {
    theirs.compactMap { their in
      guard their.owner != owner else {
        // Fetch our own entries from an earlier process with a higher version, so that this node can continue above them.
        let ours = EntryVersion(incarnation: incarnation, sequence: sequence)
        return their.version > ours ? .init(owner: owner, after: ours) : nil
      }
      guard let ours = owners[their.owner] else {
        let known = forgotten[their.owner] ?? .zero
        return their.version > known ? .init(owner: their.owner, after: .zero) : nil
      }
      if their.version > ours.version { return .init(owner: their.owner, after: ours.version) }
      guard their.version == ours.version, their.hash != ours.hash, ours.equivocatedAt == nil else { return nil }
      return .init(owner: their.owner, after: .zero)
    }
  }

  /// Returns one page of the requested entries: each owner's node entry, then its other entries in version order.
  public func difference(_ requests: [RegistryMessage.OwnerRequest]) -> RegistryMessage {
    var page: [SignedEntry] = []
    var bytes = 0
    var continuations: [RegistryMessage.OwnerRequest] = []
    for request in requests.prefix(RegistryLimits.requestOwnersMax) {
      guard let entries = owners[request.owner] else { continue }
      guard bytes < RegistryLimits.pageBytesMax, page.count + 1 < RegistryLimits.entriesPerMessageMax else {
        continuations.append(request)
        continue
      }
      var sent: [SignedEntry] = entries.node.map { [$0.signed] } ?? []
      var last = request.after
      for stored in entries.inOrder where stored.entry.version > request.after && stored.entry.key.kind != .node {
        let isFull =
          bytes + sent.reduce(0) { $0 + $1.bytes } + stored.signed.bytes > RegistryLimits.pageBytesMax
          || page.count + sent.count >= RegistryLimits.entriesPerMessageMax
        // A page must carry more than a single node entry, even beyond its budget, or the pull would never advance.
        let hasAdvanced: Bool = sent.count > 1 || !page.isEmpty
        if isFull, hasAdvanced {
          continuations.append(.init(owner: request.owner, after: last))
          break
        }
        sent.append(stored.signed)
        last = stored.entry.version
      }
      page += sent
      bytes += sent.reduce(0) { $0 + $1.bytes }
    }
    return .entries(page, continuations: continuations)
  }

  /// Takes a message from a peer over its authenticated link.
  public mutating func handle(
    _ message: RegistryMessage, from peer: NodeName, verify: Verify, at now: Instant, into effects: inout [Effect]
  ) {
    guard peer != owner else { return }
    switch message {
    case .digest(let theirs, let wantsReply):
      if wantsReply { sendDigest(to: peer, wantsReply: false, into: &effects) }
      if wantsReply, pulls[peer]?.isCatchingUp == true { return }
      ask(peer, for: missing(comparedTo: theirs), isAnswer: !wantsReply, at: now, into: &effects)
    case .request(let requests):
      effects.append(.send(difference(requests), to: peer))
    case .entries(let entries, let continuations):
      take(entries, from: peer, verify: verify, at: now, into: &effects)
      guard let pull = pulls[peer] else { return }
      ask(peer, for: continuations + pull.rest, isAnswer: true, at: now, into: &effects)
    }
  }

  /// Requests the missing entries from a peer, or records that the registries are in sync. A bulk pull is dropped while this
  /// node catches up from another peer.
  ///
  /// - Parameter isAnswer: whether the peer's message answered this node, rather than starting a sync of the peer's own.
  private mutating func ask(
    _ peer: NodeName, for requests: [RegistryMessage.OwnerRequest], isAnswer: Bool, at now: Instant,
    into effects: inout [Effect]
  ) {
    guard !requests.isEmpty else {
      if isAnswer, pulls.removeValue(forKey: peer) != nil { hasSynchronised = true }
      return
    }
    let isBulkPull: Bool = requests.count > RegistryLimits.newsOwnersMax
    if isBulkPull, pulls.contains(where: { $0.key != peer && $0.value.isCatchingUp }) {
      if isAnswer { pulls[peer] = nil }
      return
    }
    let size = RegistryLimits.askedOwnersMax
    let rest = Array(requests.dropFirst(size).prefix(RegistryLimits.ownersMax))
    let isControlNode: Bool = classes?.controlNodes.contains(peer) ?? true
    pulls[peer] = Pull(
      until: now + configuration.pullTimeout + gracePeriod, rest: rest, isCatchingUp: isBulkPull && isControlNode)
    effects.append(.send(.request(Array(requests.prefix(size))), to: peer))
  }

  private mutating func take(
    _ entries: [SignedEntry], from peer: NodeName, verify: Verify, at now: Instant, into effects: inout [Effect]
  ) {
    let result = merge(entries, verify: verify, at: now)
    for rejection in result.rejected { effects.append(.rejected(rejection, from: peer)) }
    guard !result.changed.isEmpty else { return }
    idleComparisons = 0
    effects.append(.changed(result.changed))
    forwardSoon(result.changed, from: peer, at: now)
  }
}
