import JOSE
import SnapshotModel
import Traffic

/// Key sets that another node has fetched from services of the mesh. They serve `explain` only, never a request.
public struct PeerKeySets: Codable, Sendable {
  /// The key sets as JSON, keyed by URL or issuer.
  private var documents: [String: String] = [:]

  public init() {}

  /// Collects this node's key sets with these names, to send them to another node.
  public init(_ names: [String], of snapshots: SnapshotPublisher) async {
    for (source, set) in await snapshots.serving?.keySets ?? [:] {
      if let name = source.name, names.contains(name) { documents[name] = String(decoding: set.bundle, as: UTF8.self) }
    }
  }

  /// The URLs and issuers of the rules whose keys this node neither fetches itself nor has received from a peer.
  public func lacking(for rules: [TokenRule], _ servers: KeyServers) -> [String] {
    let all = servers.all
    return rules.filter { all[$0.keys]?.first?.callers.isEmpty == true }.compactMap(\.keys.name).filter { documents[$0] == nil }
  }

  public mutating func add(_ other: PeerKeySets) { documents.merge(other.documents) { $1 } }

  /// Returns the node's own keys together with those received from a peer.
  public func keys(for rules: [TokenRule], besides snapshots: SnapshotPublisher) async -> TokenKeys {
    var sets = await snapshots.serving?.keySets ?? [:]
    for source in rules.map(\.keys) {
      guard let text = source.name.flatMap({ documents[$0] }) else { continue }
      sets[source] = try? JSONWebKeySet(parsing: Array(text.utf8), allowsSecrets: false)
    }
    return TokenKeys(for: rules, fetched: sets)
  }
}

extension TokenRule.KeySource {
  fileprivate var name: String? {
    switch self {
    case .inline: nil
    case .url(let name, let namespace), .discovery(let name, let namespace): namespace.map { "\(name) in \($0)" } ?? name
    }
  }
}
