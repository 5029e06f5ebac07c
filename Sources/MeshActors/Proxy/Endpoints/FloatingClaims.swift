import Cluster
import Consensus
import Membership
import MeshObjects
import Primitives

/// The nodes' claims to floating addresses, limited to the claims that the administrator allows.
package struct FloatingClaims: Sendable {
  package struct Claim: Sendable, Hashable {
    package let node: NodeName
    /// When the node got the address, in milliseconds of its own wall clock.
    package let since: UInt64
  }

  package private(set) var allowed = FloatingAddresses(nil)
  /// The claims to each address, the holder's first. The latest wins, since a host without power cannot withdraw its claim.
  package private(set) var byAddress: [String: [Claim]] = [:]
  /// The version of the object that `allowed` was read from.
  private var version: LogIndex?
  /// The time in each claim of the registry, whether the claim is allowed or not.
  private var entries: [RegistryKey: UInt64] = [:]
  /// The registry's change mark when `entries` were last read; nil if all have to be read.
  private var mark: UInt64?

  package init() {}

  /// The body of the registry entry in which a node claims an address.
  package static func body(since milliseconds: UInt64) -> [UInt8] { StoredFact.bytes(milliseconds) }

  /// The name of each address's holder.
  var holders: [String: String] { byAddress.mapValues { $0[0].node.string } }

  /// The addresses that each holder has, sorted.
  var byHolder: [NodeName: [String]] {
    Dictionary(grouping: byAddress.sorted { $0.key < $1.key }) { $0.value[0].node }.mapValues { $0.map(\.key) }
  }

  package mutating func follow(_ view: ClusterView) {
    let record = view.control.objects[RecordKey(FloatingAddresses.key)]
    if record?.version != version {
      version = record?.version
      allowed = FloatingAddresses(record.flatMap { try? MeshObject.decode(canonical: $0.bytes) })
    }
    guard !allowed.ranges.isEmpty else {
      byAddress = [:]
      mark = nil
      return
    }
    read(view.registry)
    byAddress = [:]
    for (key, since) in entries where view.isTrusted(key.owner) {
      let workerNode = view.control.rights.isWorker(key.owner) ? key.owner.string : nil
      if allowed.allows(key.name, onWorkerNode: workerNode) {
        byAddress[key.name, default: []].append(Claim(node: key.owner, since: since))
      }
    }
    // A node that is not dead comes first, and among those the one with the latest claim.
    func rank(_ claim: Claim) -> (Int, UInt64, NodeName) {
      (view.member(claim.node)?.state == .dead ? 0 : 1, claim.since, claim.node)
    }
    byAddress = byAddress.mapValues { $0.sorted { rank($0) > rank($1) } }
  }

  private mutating func read(_ registry: Registry) {
    let changed = mark.flatMap(registry.keysChanged(since:))
    mark = registry.changeMark
    if changed == nil { entries = [:] }
    for key in changed.map(Array.init) ?? registry.keys(of: .floatingAddress) where key.kind == .floatingAddress {
      entries[key] = nil
      guard case .opaque(let body)? = registry.entry(key)?.content, key.namespace.isEmpty else { continue }
      var reader = ByteReader(body)
      entries[key] = try? reader.uint64()
    }
  }
}
