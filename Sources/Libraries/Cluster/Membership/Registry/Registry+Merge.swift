import Primitives

extension Registry {
  private struct Candidate {
    let entry: RegistryEntry
    let signed: SignedEntry
    var isVerified: Bool = false
  }

  /// Merges the entries that are newer than ours and signed by their owner. The sender itself is not trusted.
  public mutating func merge(_ entries: [SignedEntry], verify: Verify, at now: Instant) -> MergeResult {
    var result = MergeResult()
    var candidates: [Candidate] = []
    for signed in entries.prefix(RegistryLimits.entriesPerMessageMax) {
      if let entry = try? RegistryEntry(payload: signed.payload) {
        candidates.append(Candidate(entry: entry, signed: signed))
      } else {
        result.rejected.append(.malformed)
      }
    }
    candidates.sort {
      ($0.entry.key.owner, $0.entry.version, $0.entry.key) < ($1.entry.key.owner, $1.entry.version, $1.entry.key)
    }
    var start = 0
    while start < candidates.count {
      let owner = candidates[start].entry.key.owner
      let end = candidates[start...].firstIndex { $0.entry.key.owner != owner } ?? candidates.count
      merge(candidates[start..<end], of: owner, verify: verify, at: now, into: &result)
      start = end
    }
    return result
  }

  private mutating func merge(
    _ candidates: ArraySlice<Candidate>, of owner: NodeName, verify: Verify, at now: Instant, into result: inout MergeResult
  ) {
    if owner == self.owner {
      checkOwn(candidates, verify: verify, into: &result)
      return
    }
    // The newest verified node entry supplies the certificates for the rest of this batch, whatever their order.
    var chains: [[[UInt8]]] = []
    if let known = owners[owner]?.certificates, !known.isEmpty { chains.append(known) }
    var candidates: ArraySlice<Candidate> = candidates
    for index in candidates.indices.reversed() {
      let candidate: Candidate = candidates[index]
      guard case .node(let node) = candidate.entry.content, isNewer(candidate.entry) else { continue }
      if verify(candidate.signed, owner, node.certificates) {
        chains.insert(node.certificates, at: 0)
        candidates[index].isVerified = true
        break
      }
    }
    for candidate in candidates { take(candidate, chains: chains, verify: verify, at: now, into: &result) }
  }

  private func isNewer(_ entry: RegistryEntry) -> Bool {
    let version = entry.version
    guard version > (forgotten[entry.key.owner] ?? .zero) else { return false }
    guard let entries = owners[entry.key.owner] else { return true }
    if let stored = entries.byKey[entry.key] { return version > stored.entry.version || mutated(.takeOlderEntries) }
    return version >= entries.floor
  }

  private mutating func take(
    _ candidate: Candidate, chains: [[[UInt8]]], verify: Verify, at now: Instant, into result: inout MergeResult
  ) {
    let entry = candidate.entry
    let key = entry.key
    guard isNewer(entry) else {
      checkEquivocation(candidate, chains: chains, verify: verify, into: &result)
      return
    }
    if case .node(let node) = entry.content {
      guard candidate.isVerified || verify(candidate.signed, key.owner, node.certificates) else {
        result.rejected.append(.signature(key))
        return
      }
    } else {
      guard !chains.isEmpty else {
        result.rejected.append(.unknownOwner(key))
        return
      }
      guard mutated(.believeEntries) || chains.contains(where: { verify(candidate.signed, key.owner, $0) }) else {
        result.rejected.append(.signature(key))
        return
      }
    }
    guard hasRoom(for: key, candidate.signed) else {
      result.rejected.append(.quota(key))
      return
    }
    forgotten[key.owner] = nil
    result.accepted += 1
    result.changed += store(entry, candidate.signed, at: now)
  }

  /// Detects two different payloads that the owner signed with one version. Keeps the first, and reports the conflict.
  private mutating func checkEquivocation(
    _ candidate: Candidate, chains: [[[UInt8]]], verify: Verify, into result: inout MergeResult
  ) {
    let key = candidate.entry.key
    guard let stored = owners[key.owner]?.byKey[key], stored.entry.version == candidate.entry.version,
      stored.signed.payload != candidate.signed.payload,
      chains.contains(where: { verify(candidate.signed, key.owner, $0) })
    else { return }
    owners[key.owner]?.equivocatedAt = candidate.entry.version
    result.rejected.append(.equivocation(key, candidate.entry.version))
  }

  /// Only this process writes this node's entries. A newer authentic one comes from an earlier process with a higher incarnation,
  /// so the clock went back or an older disk was restored.
  private func checkOwn(_ candidates: ArraySlice<Candidate>, verify: Verify, into result: inout MergeResult) {
    var chains = owners[owner].map { [$0.certificates] } ?? []
    for case .node(let node) in candidates.map(\.entry.content) { chains.append(node.certificates) }
    let current = EntryVersion(incarnation: incarnation, sequence: sequence)
    let ahead: Candidate? = candidates.last { candidate in
      candidate.entry.version > current && chains.contains { verify(candidate.signed, owner, $0) }
    }
    if let ahead { result.rejected.append(.ownEntryAhead(ahead.entry.version)) }
  }
}
