import Membership
import Primitives
import Simulation
import Testing

@Suite struct RegistryTests {
  private typealias Cluster = MembershipCluster
  private static func workload(_ name: String) throws -> WorkloadRegistryEntry {
    let label = try DNSLabel(name)
    return WorkloadRegistryEntry(
      name: label, namespace: try DNSLabel("default"), service: label, serviceAccount: label,
      labels: [.init(key: "version", value: "v1"), .init(key: "app", value: name)], address: "10.1.0.1",
      ports: [.init(name: "http", servicePort: 80, port: 9080, appProtocol: "http")], health: .healthy)
  }

  /// A registry of `name` with its node entry, and the entries it pushed.
  private static func owner(_ name: String, incarnation: UInt64 = 5, workloads: [String] = []) throws -> (
    Registry, [SignedEntry]
  ) {
    let node = try NodeName(name)
    var registry = Registry(owner: node, incarnation: incarnation, seed: 1, at: .zero)
    registry.peersChanged([try NodeName("peer")], at: .zero)
    var effects: [Registry.Effect] = []
    try registry.publish(
      node: NodeRegistryEntry(certificates: [Cluster.certificate(of: node)]), sign: Cluster.sign(as: node), at: .zero,
      into: &effects)
    for workload in workloads {
      try registry.publish(workload: Self.workload(workload), sign: Cluster.sign(as: node), at: .zero, into: &effects)
    }
    return (registry, entries(in: effects))
  }

  private static func entries(in effects: [Registry.Effect]) -> [SignedEntry] {
    effects.flatMap { effect -> [SignedEntry] in if case .send(.entries(let entries, _), _) = effect { entries } else { [] } }
  }

  private static func empty() throws -> Registry { Registry(owner: try NodeName("z"), incarnation: 1, seed: 2, at: .zero) }

  @Test func `a signature is checked once, and not at all in an echo of the node's own entries`() throws {
    var (registry, entries) = try Self.owner("a", workloads: ["details", "reviews"])
    var other = try Self.empty()
    var checks = 0
    let counting: Registry.Verify = {
      checks += 1
      return Cluster.verify($0, owner: $1, certificates: $2)
    }
    #expect(other.merge(entries, verify: counting, at: .zero).accepted == 3)
    #expect(registry.merge(entries, verify: counting, at: .zero).rejected.isEmpty)
    #expect(checks == 3)
  }

  @Test func `entries are taken from their owner's signature, in any order of arrival`() throws {
    let (registry, entries) = try Self.owner("a", workloads: ["details", "reviews"])
    var other = try Self.empty()
    let result = other.merge(entries.reversed(), verify: Cluster.verify, at: .zero)
    #expect(result.accepted == 3 && result.rejected.isEmpty)
    #expect(other.digestHash == registry.digestHash)
    #expect(other.workloads(live: []).map(\.entry.name.string) == ["details", "reviews"])
    #expect(other.workloads(live: []).allSatisfy { !$0.isReachable })
    #expect(other.workloads(live: [try NodeName("a")]).allSatisfy(\.isReachable))
    #expect(other.workloads(live: []).first?.entry.labels.map(\.key) == ["app", "version"])
    let again = other.merge(entries, verify: Cluster.verify, at: .zero)
    #expect(again.accepted == 0 && again.changed.isEmpty && again.rejected.isEmpty)
  }

  @Test func `what was saved is restored, entry by entry and verified`() throws {
    let (registry, _) = try Self.owner("a", workloads: ["details", "reviews"])
    var other = try Self.empty()
    _ = other.merge(try Self.owner("a", workloads: ["details", "reviews"]).1, verify: Cluster.verify, at: .zero)
    var restarted = try Self.empty()
    let saved = other.keysOfOthers.compactMap(other.signedEntry)
    restarted.restore(saved, verify: Cluster.verify, at: .zero)
    #expect(restarted.digestHash == registry.digestHash && restarted.digestHash == other.digestHash)
    #expect(restarted.workloads(live: []).map(\.entry.name.string) == ["details", "reviews"])
    var distrustful = try Self.empty()
    distrustful.restore(saved, verify: { _, _, _ in false }, at: .zero)
    #expect(distrustful.entryCount == 0)
  }

  @Test(arguments: [(8, 1), (320, 10)])
  func `registries are compared as much more seldom as comparing costs`(owners: Int, factor: Int) throws {
    var registry = try Self.empty()
    for number in 0..<owners { _ = registry.merge(try Self.owner("o\(number)").1, verify: Cluster.verify, at: .zero) }
    registry.peersChanged([try NodeName("o1")], at: .zero)
    var effects: [Registry.Effect] = []
    var now = Instant.zero + .seconds(20)
    registry.tick(at: now, into: &effects)
    #expect(effects.contains { if case .send(.digest, _) = $0 { true } else { false } })
    now = now + registry.configuration.pullTimeout
    registry.tick(at: now, into: &effects)
    let base = registry.configuration.compareInterval * factor
    #expect(registry.nextDeadline - now >= base / 2 && registry.nextDeadline - now <= base * 5 / 4)
  }

  @Test func `a node's own entries are not saved`() throws {
    var (registry, _) = try Self.owner("a", workloads: ["details", "reviews"])
    #expect(registry.keysOfOthers.isEmpty)
    _ = registry.merge(try Self.owner("b", workloads: ["ratings"]).1, verify: Cluster.verify, at: .zero)
    #expect(registry.entryCount == 5 && registry.keysOfOthers.map(\.owner.string) == ["b", "b"])
  }

  @Test func `saved bytes that are cut short give the entries before the cut`() throws {
    let (_, entries) = try Self.owner("a", workloads: ["details", "reviews"])
    var saved = ByteWriter()
    saved.uint8(1)
    saved.count(1)
    saved.count(entries.count)
    for entry in entries {
      saved.lengthPrefixed(entry.payload)
      saved.lengthPrefixed(entry.signature)
    }
    for count in saved.bytes.indices {
      var read: [SignedEntry] = []
      #expect(throws: ByteError.self) { try Registry.read(saved: Array(saved.bytes.prefix(count)), into: &read) }
      #expect(entries.starts(with: read))
    }
  }

  @Test func `an entry signed by another node is never accepted`() throws {
    var (_, entries) = try Self.owner("a", workloads: ["details"])
    var other = try Self.empty()
    _ = other.merge([entries.removeFirst()], verify: Cluster.verify, at: .zero)
    let forged = entries.map {
      SignedEntry(payload: $0.payload, signature: Cluster.signature(of: $0.payload, key: Array("certificate of b".utf8)))
    }
    let result = other.merge(forged, verify: Cluster.verify, at: .zero)
    #expect(result.accepted == 0)
    #expect(
      result.rejected == [
        .signature(.workload(try NodeName("a"), namespace: try DNSLabel("default"), name: try DNSLabel("details")))
      ])
  }

  @Test func `an entry whose owner's certificates are not known waits for the node entry`() throws {
    let (_, entries) = try Self.owner("a", workloads: ["details"])
    var other = try Self.empty()
    let result = other.merge(Array(entries.dropFirst()), verify: Cluster.verify, at: .zero)
    #expect(result.accepted == 0 && result.rejected.count == 1)
    #expect(other.merge(entries, verify: Cluster.verify, at: .zero).accepted == 2)
  }

  @Test func `two entries of one version are reported as equivocation and the first one stays`() throws {
    let (_, first) = try Self.owner("a", workloads: ["details"])
    let (_, second) = try Self.owner("a", workloads: ["reviews"])
    let clash = RegistryEntry(
      key: .workload(try NodeName("a"), namespace: try DNSLabel("default"), name: try DNSLabel("details")),
      version: EntryVersion(incarnation: 5, sequence: 2), content: .tombstone(deletedAtMilliseconds: 3)
    ).payload()
    var other = try Self.empty()
    _ = other.merge(first, verify: Cluster.verify, at: .zero)
    let signed = SignedEntry(payload: clash, signature: Cluster.sign(as: try NodeName("a"))(clash) ?? [])
    let result = other.merge([signed], verify: Cluster.verify, at: .zero)
    #expect(result.accepted == 0 && result.changed.isEmpty)
    #expect(result.rejected.count == 1)
    #expect(other.workloads(live: []).count == 1)
    #expect(second.count == 2)
  }

  @Test func `a forgotten owner's entries are taken again once the cluster has let it in`() throws {
    let (_, entries) = try Self.owner("a", incarnation: 9, workloads: ["details"])
    var other = try Self.empty()
    _ = other.merge(entries, verify: Cluster.verify, at: .zero)
    var effects: [Registry.Effect] = []
    other.forget(try NodeName("a"), into: &effects)
    #expect(other.merge(entries, verify: Cluster.verify, at: .zero).accepted == 0, "old entries do not bring it back")
    let (_, reborn) = try Self.owner("a", incarnation: 5, workloads: ["details"])
    #expect(other.merge(reborn, verify: Cluster.verify, at: .zero).accepted == 0)
    other.readmit([try NodeName("a")])
    #expect(other.merge(reborn, verify: Cluster.verify, at: .zero).accepted == 2)
  }

  @Test func `a node that sees newer entries of its own goes on above them, when they truly are its own`() throws {
    let (earlier, entries) = try Self.owner("a", incarnation: 9)
    var (now, _) = try Self.owner("a", incarnation: 5)
    #expect(now.missing(comparedTo: earlier.digest).map(\.owner) == [try NodeName("a")], "it asks for them")
    let forged = entries.map { SignedEntry(payload: $0.payload, signature: [1]) }
    #expect(now.merge(forged, verify: Cluster.verify, at: .zero).rejected.isEmpty)
    let version = EntryVersion(incarnation: 9, sequence: 1)
    #expect(now.merge(entries, verify: Cluster.verify, at: .zero).rejected == [.ownEntryAhead(version)])
    var effects: [Registry.Effect] = []
    try now.raiseIncarnation(to: 10, sign: Cluster.sign(as: try NodeName("a")), at: .zero, into: &effects)
    #expect(now.missing(comparedTo: earlier.digest).isEmpty)
  }

  @Test func `a withdrawn workload stays withdrawn when its old entry comes back`() throws {
    let name = try NodeName("a")
    var (registry, entries) = try Self.owner("a", workloads: ["details"])
    var other = try Self.empty()
    _ = other.merge(entries, verify: Cluster.verify, at: .zero)
    var effects: [Registry.Effect] = []
    try registry.withdraw(
      namespace: DNSLabel("default"), name: DNSLabel("details"), deletedAtMilliseconds: 9, sign: Cluster.sign(as: name),
      at: .zero,
      into: &effects)
    _ = other.merge(Self.entries(in: effects), verify: Cluster.verify, at: .zero)
    #expect(other.workloads(live: []).isEmpty)
    _ = other.merge(entries, verify: Cluster.verify, at: .zero)
    #expect(other.workloads(live: []).isEmpty)
    effects = []
    try registry.compact(sign: Cluster.sign(as: name), at: .zero, into: &effects)
    _ = other.merge(Self.entries(in: effects), verify: Cluster.verify, at: .zero)
    #expect(other.entryCount == 1 && registry.entryCount == 1, "compaction forgets the tombstone")
    _ = other.merge(entries, verify: Cluster.verify, at: .zero)
    #expect(other.workloads(live: []).isEmpty, "the floor outlives the tombstone")
    #expect(other.digestHash == registry.digestHash)
  }

  @Test func `a new incarnation voids the entries of the earlier life`() throws {
    let (_, old) = try Self.owner("a", workloads: ["details", "reviews"])
    let (_, new) = try Self.owner("a", incarnation: 6, workloads: ["reviews"])
    var other = try Self.empty()
    _ = other.merge(old, verify: Cluster.verify, at: .zero)
    _ = other.merge(new, verify: Cluster.verify, at: .zero)
    #expect(other.workloads(live: []).map(\.entry.name.string) == ["reviews"])
  }

  @Test func `a process that resumes leaves the previous entries in force until it compacts`() throws {
    let name = try NodeName("a")
    let sign = Cluster.sign(as: name)
    var other = try Self.empty()
    _ = other.merge(try Self.owner("a", workloads: ["details", "reviews"]).1, verify: Cluster.verify, at: .zero)
    var resumed = Registry(owner: name, incarnation: 6, seed: 1, at: .zero)
    resumed.keepsPreviousEntries = true
    resumed.peersChanged([other.owner], at: .zero)
    var effects: [Registry.Effect] = []
    try resumed.publish(
      node: NodeRegistryEntry(certificates: [Cluster.certificate(of: name)]), sign: sign, at: .zero, into: &effects)
    _ = other.merge(Self.entries(in: effects), verify: Cluster.verify, at: .zero)
    #expect(other.workloads(live: []).map(\.entry.name.string) == ["details", "reviews"])
    try resumed.publish(workload: Self.workload("reviews"), sign: sign, at: .zero, into: &effects)
    try resumed.compact(sign: sign, at: .zero, into: &effects)
    _ = other.merge(Self.entries(in: effects), verify: Cluster.verify, at: .zero)
    #expect(other.workloads(live: []).map(\.entry.name.string) == ["reviews"])
    #expect(other.digestHash == resumed.digestHash)
  }

  @Test func `an owner's entries above its quota are refused`() throws {
    let name = try NodeName("a")
    var other = try Self.empty()
    let (_, entries) = try Self.owner("a")
    _ = other.merge(entries, verify: Cluster.verify, at: .zero)
    var refused = 0
    for index in 1...(RegistryLimits.entriesPerOwnerMax + 5) {
      let entry = RegistryEntry(
        key: RegistryKey(owner: name, kind: EntryKind(rawValue: 9), namespace: "x", name: "r\(index)"),
        version: EntryVersion(incarnation: 5, sequence: UInt64(index + 1)), content: .opaque([1]))
      let payload = entry.payload()
      let signed = SignedEntry(payload: payload, signature: Cluster.sign(as: name)(payload) ?? [])
      refused += other.merge([signed], verify: Cluster.verify, at: .zero).rejected.count
    }
    #expect(refused == 6)
    #expect(other.entryCount == RegistryLimits.entriesPerOwnerMax)
  }

  @Test func `entries of an unknown kind are carried and shown to nobody`() throws {
    let name = try NodeName("a")
    var carrier = try Self.empty()
    let (_, entries) = try Self.owner("a")
    let payload = RegistryEntry(
      key: RegistryKey(owner: name, kind: EntryKind(rawValue: 77), namespace: "", name: "x"),
      version: EntryVersion(incarnation: 5, sequence: 2), content: .opaque([1, 2, 3])
    ).payload()
    let signed = SignedEntry(payload: payload, signature: Cluster.sign(as: name)(payload) ?? [])
    #expect(carrier.merge(entries + [signed], verify: Cluster.verify, at: .zero).accepted == 2)
    #expect(carrier.workloads(live: []).isEmpty)
    guard case .entries(let carried, _) = carrier.difference([.init(owner: name, after: .zero)]) else { return }
    #expect(carried.contains(signed))
  }

  @Test func `a large difference is sent in pages that can be resumed`() throws {
    let (registry, entries) = try Self.owner("a", workloads: (0..<600).map { "w\($0)" })
    #expect(entries.count == 601)
    var other = try Self.empty()
    var request: [RegistryMessage.OwnerRequest] = other.missing(comparedTo: registry.digest)
    var pages = 0
    while !request.isEmpty, pages < 20 {
      let message = registry.difference(request)
      let bytes = message.encoded()
      #expect(bytes.count <= RegistryMessage.bytesMax)
      guard case .entries(let page, let continuations) = try RegistryMessage(decoding: bytes) else { break }
      _ = other.merge(page, verify: Cluster.verify, at: .zero)
      request = continuations
      pages += 1
    }
    #expect(pages > 1 && other.digestHash == registry.digestHash)
  }

  @Test func `registries are equal after partitions, loss and restarts`() throws {
    for seed in Seeds.handful {
      var cluster = try MembershipCluster(size: 6, seed: seed, conditions: NetworkConditions(loss: 0.05))
      _ = try #require(cluster.run(within: .seconds(10)) { $0.finallyAllAgreeOnLife }, "seed \(seed)")
      for index in 0..<6 { cluster.publish(index, "w\(index)") }
      cluster.partition([[0, 1, 2], [3, 4, 5]])
      cluster.run(for: .seconds(5))
      for index in 0..<6 { cluster.publish(index, "late\(index)") }
      cluster.withdraw(1, "w1")
      cluster.withdraw(4, "w4")
      cluster.compact(4)
      cluster.restart(5)
      cluster.run(for: .seconds(5))
      #expect(!cluster.finallyRegistriesAreEqual, "the partition has an effect")
      cluster.heal()
      let took = cluster.run(within: .seconds(15)) { $0.finallyAllAgreeOnLife && $0.finallyRegistriesAreEqual }
      #expect(took != nil, "seed \(seed)")
      #expect(cluster.alwaysRowsAreTheirOwners, "seed \(seed)")
      // Two were withdrawn, and node 5 has forgotten its own.
      #expect(cluster.nodes[0].registry.workloads(live: []).count == 3 + 5, "seed \(seed)")
      let forgeries = cluster.nodes.flatMap(\.entriesRejected).filter { if case .signature = $0 { true } else { false } }
      #expect(forgeries.isEmpty, "seed \(seed)")
    }
  }
}
