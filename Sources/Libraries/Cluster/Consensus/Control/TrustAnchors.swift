import Primitives

/// Every CA certificate that peers accept.
public struct TrustAnchors: Hashable, Sendable {
  /// The index of the Raft entry that last changed the trust bundle.
  public internal(set) var version: LogIndex = .zero
  /// Sorted by node, then fingerprint.
  public private(set) var anchors: [TrustAnchor] = []
  /// The nodes that have an anchor.
  public private(set) var nodes: Set<NodeName> = []

  public init() {}

  init(version: LogIndex, anchors: [TrustAnchor]) {
    self.version = version
    self.anchors = anchors.sorted(by: TrustAnchor.precedes)
    nodes = Set(anchors.map(\.node))
  }

  public func anchors(of node: NodeName) -> ArraySlice<TrustAnchor> {
    anchors[anchors.partitionPoint { $0.node < node }...].prefix { $0.node == node }
  }

  /// Returns the nodes whose CA certificates from `old` have all been removed or replaced.
  public func nodesReplaced(since old: TrustAnchors) -> [NodeName] {
    var replaced: [NodeName] = []
    // Both lists are sorted by node, so one cursor into `anchors` suffices to skip the unchanged certificates.
    var index: Int = 0
    for anchor in old.anchors {
      while index < anchors.count, anchors[index].node < anchor.node { index += 1 }
      if index < anchors.count, anchors[index] == anchor { continue }
      let fingerprintsNow: [Digest] = anchors(of: anchor.node).map(\.fingerprint)
      let isAlreadyListed: Bool = replaced.last == anchor.node
      if isAlreadyListed { continue }
      let keepsAnyCertificate: Bool = old.anchors(of: anchor.node).contains { fingerprintsNow.contains($0.fingerprint) }
      if !keepsAnyCertificate { replaced.append(anchor.node) }
    }
    return replaced
  }

  mutating func add(_ anchor: TrustAnchor) {
    anchors.insert(anchor, at: anchors.partitionPoint { TrustAnchor.precedes($0, anchor) })
    nodes.insert(anchor.node)
    version = anchor.added
  }

  /// Removes the matching CA certificates, and returns whether there were any.
  @discardableResult
  mutating func remove(at index: LogIndex, where isRemoved: (TrustAnchor) -> Bool) -> Bool {
    let owners: [NodeName] = anchors.filter(isRemoved).map(\.node)
    guard !owners.isEmpty else { return false }
    anchors.removeAll(where: isRemoved)
    for node in owners where anchors(of: node).isEmpty { nodes.remove(node) }
    version = index
    return true
  }
}

/// A node's CA certificate.
public struct TrustAnchor: Hashable, Sendable {
  public let node: NodeName
  /// DER.
  public let certificate: [UInt8]
  /// SHA-256 of the DER bytes.
  public let fingerprint: Digest
  /// The index of the Raft entry that added this certificate.
  public let added: LogIndex

  static func precedes(_ a: TrustAnchor, _ b: TrustAnchor) -> Bool {
    a.node != b.node ? a.node < b.node : a.fingerprint.bytes.lexicographicallyPrecedes(b.fingerprint.bytes)
  }
}
