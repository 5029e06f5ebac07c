import Distributed
import Networking
import Primitives
import Synchronization

/// An actor system with links of its own, for a program that uses this library without the mesh (docs/internals/actors.md).
public final class ActorNode: Sendable {
  public let system: SocketActorSystem
  /// Where the node listens, with the port that the kernel chose if 0 was asked for.
  public let address: String
  package let network: LinkNetwork
  private let mistakes: PeerMistakes
  /// The node keeps itself alive until it is stopped, because its thread goes on using the links.
  private let running: Mutex<ActorNode?> = Mutex(nil)

  /// Starts a node, which runs until `stop`.
  ///
  /// - Parameters:
  ///   - address: an IP address and a port, such as `10.0.0.1:7001`.
  ///   - peers: the addresses of the nodes to link to, by name. The node's own name may be among them.
  ///   - secret: at least 16 random bytes. Whoever has them may call every listed function.
  public init(name: String, address: String, peers: [String: String] = [:], secret: String) throws {
    let local = try LocalNode(
      name: NodeName(name), cluster: DNSLabel("actors"), incarnation: .random(in: 1...(.max)), trustDomain: "actors",
      address: SocketAddress(parsing: address))
    let addresses = try Dictionary(uniqueKeysWithValues: peers.map { try (NodeName($0), SocketAddress(parsing: $1)) })
    mistakes = PeerMistakes(addresses)
    network = try LinkNetwork(
      loop: EventLoop(name: "links"), local: local, credentials: Self.credentials(of: local, secret: secret),
      events: mistakes.note)
    system = SocketActorSystem(carrier: network)
    self.address = try network.listen().description
    network.setPeers(addresses)
    ProcessSettings.ignoreBrokenPipe()
    try network.loop.start()
    running.withLock { $0 = self }
  }

  /// Peers believe the secret alone, and the keys end with the process. So the certificates are valid whatever a clock shows.
  static func credentials(of node: LocalNode, secret: String) throws -> LinkCredentials {
    let lifetime = Int64(1_000 * 365 * 86_400)
    let signer = try CertificateSigner.selfSigned(trustDomain: node.trustDomain, node: node.name, now: 0, lifetime: lifetime)
    let key = PrivateKey.generate()
    let leaf = try signer.issue(
      to: key.publicKey, identity: .node(trustDomain: node.trustDomain, name: node.name), now: 0, lifetime: lifetime)
    return try LinkCredentials(
      identity: TLSIdentity(chain: [leaf], key: key), authorities: [signer.certificate],
      bundle: TrustBundle(trustDomain: node.trustDomain, authorities: [], version: 1), joinSecret: Array(secret.utf8))
  }

  /// The actor of a type on a node. Waits for another node and its actor to start, for as long as a call may take.
  public func find<Act: MeshActor>(_ type: Act.Type, on name: String) async throws -> Act {
    let actor = try Act.on(NodeName(name), using: system)
    guard actor.id.node != system.node else { return actor }
    let deadline = RemoteCall.outboundDeadline(now: .now)
    while true {
      do {
        try await RemoteCall.with(timeout: deadline - .now) { try await system.reach(actor.id) }
        return actor
      } catch let error as MeshError where error.retryable || error.code == .unknownActor {
        if let mistake = mistakes[actor.id.node] { throw mistake }
        guard running.withLock({ $0 != nil }), .now + LinkLimits.redial.initial * 5 < deadline else { throw error }
        try await Task.sleep(for: LinkLimits.redial.initial)
      }
    }
  }

  /// Fails the open calls, ends the links and frees the port.
  public func stop() async {
    guard running.withLock({ $0.take() }) != nil else { return }
    system.shutDown()
    await network.close(reason: "it was stopped")
    network.loop.stop()
    network.loop.join()
  }
}

/// The refusals of the latest attempts to reach each peer, where waiting does not help.
private final class PeerMistakes: Sendable {
  private let peers: [NodeName: SocketAddress]
  private let latest = Mutex<[NodeName: MeshError]>([:])

  init(_ peers: [NodeName: SocketAddress]) { self.peers = peers }

  subscript(node: NodeName) -> MeshError? { latest.withLock { $0[node] } }

  func note(_ event: LinkEvent) {
    switch event {
    case .refused(.joinSecretMismatch, _, _, let address, _):
      note(MeshError(.unauthorized, "the node at \(address) has another secret; give all nodes the same one"), at: address)
    case .refused(.identityMismatch, _, let found?, let address, _):
      note(MeshError(.invalid, "the node at \(address) is named '\(found)'; correct this node's peers"), at: address)
    case .up(let node, _, _, _), .failed(let node?, _, _): latest.withLock { $0[node] = nil }
    default: break
    }
  }

  private func note(_ mistake: MeshError, at address: SocketAddress) {
    for peer in peers where peer.value == address { latest.withLock { $0[peer.key] = mistake } }
  }
}
