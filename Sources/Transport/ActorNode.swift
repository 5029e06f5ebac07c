import Distributed
internal import FoundationEssentials
import Networking
import Primitives
import Synchronization

/// An actor system with links of its own, for a program that uses this library without the mesh (docs/internals/actors.md).
public final class ActorNode: Sendable {
  public let system: SocketActorSystem
  /// Where the node listens, with the port that the kernel chose if 0 was asked for.
  public let address: String
  package let network: LinkNetwork
  private let observer: LinkObserver
  /// The node keeps itself alive until it is stopped, because its thread goes on using the links.
  private let running: Mutex<ActorNode?> = Mutex(nil)

  /// Starts a node, which runs until `stop`.
  ///
  /// - Parameters:
  ///   - address: an IP address and a port, such as `10.0.0.1:7001`.
  ///   - peers: `HOST:PORT` of the nodes to link to, by name. The node's own name may be among them.
  ///   - secret: at least 16 random bytes. Whoever has them may call every function that is open to peers.
  public init(name: String, address: String, peers: [String: String] = [:], secret: String) throws {
    TLSLibrary.skipCleanupAtExit()
    // SWIM recognises a restart by a higher incarnation.
    let incarnation = UInt64(Date().timeIntervalSince1970 * 1000)
    let local = try LocalNode(
      name: NodeName(name), cluster: DNSLabel("actors"), incarnation: incarnation, trustDomain: "actors",
      address: SocketAddress(parsing: address))
    let addresses = try Dictionary(
      uniqueKeysWithValues: peers.map { try (NodeName($0), SocketAddress.lookUp($1, family: local.address.family)[0]) })
    observer = LinkObserver(addresses)
    network = try LinkNetwork(
      loop: EventLoop(name: "links"), local: local, credentials: Self.credentials(of: local, secret: secret),
      versions: .libraryLinks, events: observer.note)
    system = SocketActorSystem(carrier: network)
    self.address = try network.listen().description
    network.setPeers(addresses)
    ProcessSettings.ignoreBrokenPipe()
    try network.loop.start()
    running.withLock { $0 = self }
  }

  /// Peers trust only the secret, and the keys die with the process, so the certificates are valid at any clock time.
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
  ///
  /// The reference stands for whichever actor has the name, so it works again after a restart.
  public func find<Act: DistributedActor>(_ type: Act.Type, on name: String) async throws -> Act
  where Act.ActorSystem == SocketActorSystem {
    try await find(type, named: nil, on: name)
  }

  /// Finds an actor by the name that `makeActor` gave it.
  public func find<Act: DistributedActor>(_ type: Act.Type, named instance: String?, on node: String) async throws -> Act
  where Act.ActorSystem == SocketActorSystem {
    let id = try MeshActorID(node: NodeName(node), name: ActorNames.name(of: type, instance: instance))
    let deadline = RemoteCall.outboundDeadline(now: .now)
    if id.node != system.node {
      try await retry(until: deadline) {
        do {
          try await RemoteCall.with(timeout: deadline - .now) { try await system.reach(id) }
        } catch {
          throw observer.mistake(about: id.node) ?? error
        }
      }
    }
    return try Act.resolve(id: id, using: system)
  }

  /// Repeats an attempt while the node runs and waiting may help. It stops early enough to throw the cause instead of a timeout.
  package nonisolated(nonsending) func retry<Value>(
    until deadline: ContinuousClock.Instant, pause: Duration = LinkLimits.redial.initial,
    _ attempt: nonisolated(nonsending) () async throws -> Value
  ) async throws -> Value {
    while true {
      do {
        return try await attempt()
      } catch let error as MeshError where error.retryable || error.code == .unknownActor {
        guard running.withLock({ $0 != nil }), .now + pause + LinkLimits.redial.initial * 4 < deadline else { throw error }
        try await Task.sleep(for: pause)
      }
    }
  }

  package func onLinkEvent(_ handler: @escaping @Sendable (LinkEvent) -> Void) { observer.handler.withLock { $0 = handler } }

  /// Fails the open calls, ends the links and frees the port.
  public func stop() async {
    guard running.withLock({ $0.take() }) != nil else { return }
    system.shutDown()
    await network.close(reason: "it was stopped")
    network.loop.stop()
    network.loop.join()
  }
}

/// Forwards link events, and remembers each peer's latest refusal if a retry would not help.
private final class LinkObserver: Sendable {
  let handler = Mutex<(@Sendable (LinkEvent) -> Void)?>(nil)
  private let peers: [NodeName: SocketAddress]
  private let latest = Mutex<[NodeName: MeshError]>([:])

  init(_ peers: [NodeName: SocketAddress]) { self.peers = peers }

  func mistake(about node: NodeName) -> MeshError? { latest.withLock { $0[node] } }

  func note(_ event: LinkEvent) {
    handler.withLock { $0 }?(event)
    switch event {
    case .refused(.joinSecretMismatch, _, _, let address, _): note(.wrongSecret(at: address), at: address)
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

extension MeshError {
  static func wrongSecret(at address: SocketAddress) -> MeshError {
    MeshError(.unauthorized, "the node at \(address) has another secret; give all nodes the same one")
  }
}
