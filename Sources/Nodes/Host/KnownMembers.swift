import Cluster
import Membership
import Networking
import NodeSetup
import Primitives

/// Prevents the host that bootstrapped a cluster from bootstrapping another after losing its data directory.
///
/// That host's cluster file lists no other node, so the addresses of some members are kept beside the join secret.
struct KnownMembers {
  private let file: ClusterFile
  private let node: ClusterFile.Node
  private var path: String { "\(file.joinSecretPath).members" }

  /// More addresses than a cluster has voters, but few enough to probe sequentially.
  private static let addressesMax = 8
  private static let bytesMax = 4_096
  private static let connectTimeout: Duration = .seconds(1)

  /// Returns nil if the cluster file lists other nodes or this one joined by token, since it then never bootstraps alone.
  init?(of node: ClusterFile.Node, in file: ClusterFile) {
    guard !file.hasJoined, file.nodes.count == 1 else { return nil }
    self.file = file
    self.node = node
  }

  /// Rejects an empty data directory if there is a token or a running member. Otherwise the wipe may be deliberate.
  func checkBeforeStart(hasToken: Bool) throws(StartFailure) {
    let directory = file.dataDirectory(of: node)
    guard NodeRecovery.isEmpty(directory) else { return }
    if hasToken {
      throw StartFailure("\(file.path) would begin a new cluster; move it away to join with the token", isFinal: true)
    }
    guard let secret = try? JoinSecret(path: file.joinSecretPath), let bytes = try? readFile(path, bytesMax: Self.bytesMax)
    else { return }
    let lines = bytes.split(separator: ASCII.newline).map { String(decoding: $0, as: UTF8.self) }
    let addresses = lines.dropFirst().prefix(Self.addressesMax).compactMap { try? SocketAddress(parsing: $0) }
    guard lines.first == heading(secret), let member = addresses.first(where: Self.listens) else { return }
    // The failure is final, since a later attempt might find no member running, and would then begin a second cluster.
    throw StartFailure(
      """
      \(directory) is empty, and a member of cluster \(file.cluster) runs at \(member): this node would begin a second cluster.
      To bring it back, on that member: mesh-node node forget \(node.name), and mesh-node token create; here, move \(file.path) away \
      and join with the token. To begin a new cluster instead, delete \(path)
      """, isFinal: true)
  }

  /// Keeps the file up to date. Its first line is `heading`, and each further line is the address of a live member.
  func follow(_ cluster: ClusterRuntime, _ log: NodeLog) async {
    var kept = (try? readFile(path, bytesMax: Self.bytesMax)) ?? []
    for await _ in cluster.changes(of: [.members, .trust]) {
      let addresses = cluster.view.members.filter { $0.state == .alive && $0.name != node.name }
        .prefix(Self.addressesMax).compactMap { SocketAddress(endpoint: $0.address.host, port: $0.address.port) }
      guard !addresses.isEmpty, let secret = cluster.joinSecrets.joinSecret else { continue }
      let text = ([heading(secret)] + addresses.map(\.description)).flatMap { "\($0)\n".utf8 }
      guard text != kept else { continue }
      kept = text
      do { try replaceFile(path, with: text, mode: 0o600) } catch {
        log.warning("without its data directory this node would begin a second cluster: \(error)")
      }
    }
  }

  /// Identifies the cluster by name and join secret: if either differs, it is a different cluster.
  private func heading(_ secret: JoinSecret) -> String {
    "\(file.cluster) \(hexString(HMACSHA256.authenticate(Array("known members".utf8), key: secret.bytes).prefix(8)))"
  }

  private static func listens(_ address: SocketAddress) -> Bool {
    ConnectionAttempt(address).finish(by: .now + connectTimeout) == nil
  }
}
