import AdminProtocol
import Cluster
import Consensus
import Distributed
import Membership
import MeshActors
import Networking
import Primitives
import TestSupport
import Testing

@testable import ACMEControl
@testable import LoginControl
@testable import ModuleControl
@testable import NodeSetup
@testable import Nodes
@testable import RateLimitControl
@testable import Transport

/// A worker node's own keys and links in the hands of a test, which sends what the program would never send.
struct TestWorker {
  static let actors: [any MeshActor.Type] = [
    ConfigActor.self, CertificateAuthorityActor.self, DiscoveryActor.self, ProxyActor.self, RateLimitActor.self,
    ModuleActor.self, JoinSecretActor.self, ReachabilityActor.self, DiagnosisActor.self, CredentialActor.self,
    LoginActor.self,
    RelayActor.self,
    ChallengeActor.self,
  ]

  let node: NodeRuntime
  var name: NodeName { node.node.name }
  var control: ControlState { node.cluster.view.control }

  /// Takes over the data directory of a worker node whose process has ended.
  init(_ name: String, of cluster: TestCluster) async throws {
    ProcessSettings.ignoreBrokenPipe()
    let file = try ClusterFile(readingFile: cluster.file(of: name))
    node = try await NodeRuntime(
      file: file, node: try #require(file.nodes.first { $0.name.string == name }),
      options: StartOptions(workers: 1, drain: .zero, logFile: nil), log: try NodeLog(node: name, path: cluster.logPath(name)))
    try await node.start()
  }

  /// Makes every remote call without arguments. The errors by the calls' names; nil where a call has succeeded.
  func callEverything(on other: NodeName) async throws -> [String: MeshError?] {
    var results: [String: MeshError?] = [:]
    for type in Self.actors {
      for target in type.targets { results.updateValue(try await call(target, of: type, on: other), forKey: target.name) }
    }
    return results
  }

  private func call<Act: MeshActor>(_ target: MeshTarget, of type: Act.Type, on other: NodeName) async throws -> MeshError? {
    let actor = try Act.on(other, using: node.system)
    return await Self.error {
      var invocation = node.system.makeInvocationEncoder()
      invocation.types = target.types
      try await node.system.remoteCallVoid(
        on: actor, target: RemoteCallTarget(target.name), invocation: &invocation, throwing: MeshError.self)
    }
  }

  static func error(of call: () async throws -> Void) async -> MeshError? {
    do { try await call() } catch { return MeshError(wrapping: error) }
    return nil
  }

  @discardableResult
  func propose(_ command: ControlCommand, to leader: NodeName) async throws -> Outcome {
    try await ConfigActor.on(leader, using: node.system).propose(command.encoded(), for: "mallory").decoded.outcome
  }

  func send(_ kind: FrameKind, _ body: [UInt8], to other: NodeName) {
    #expect(node.links.send(kind, .urgent, to: other, body: body) == .queued)
  }

  /// A registry message with one workload under this node's signature, whoever is named as its owner.
  func row(_ workload: String, in namespace: String, of owner: NodeName, sequence: UInt64 = 1 << 20) async throws -> [UInt8] {
    let (label, namespace) = (try DNSLabel(workload), try DNSLabel(namespace))
    let content = WorkloadRegistryEntry(
      name: label, namespace: namespace, service: label, serviceAccount: label, address: node.node.address, ports: [],
      health: .healthy)
    let payload = RegistryEntry(
      key: .workload(owner, namespace: namespace, name: label),
      version: EntryVersion(incarnation: node.parts.incarnation, sequence: sequence), content: .workload(content)
    ).payload()
    let signed = SignedEntry(payload: payload, signature: await node.identities.holdings.node.key.sign(payload))
    return RegistryMessage.entries([signed], continuations: []).encoded()
  }

  /// Dials a node under another name, with a certificate of this node's CA. Whether the link came up.
  ///
  /// - Parameter offered: further CAs that the greeting offers.
  func links(
    as claimed: NodeName, to other: NodeName, at address: String, offering offered: [Certificate] = [], token: LinkToken? = nil
  ) async throws -> Bool {
    let (authority, file, key) = (node.parts.authority, node.file, PrivateKey.generate())
    let chain = try authority.issue(
      for: .make(key: key), identity: .node(trustDomain: file.trustDomain, name: claimed), now: node.parts.clock.seconds,
      lifetime: .seconds(600))
    // It accepts every member, so that only the other side can refuse.
    let known = try control.trust.anchors.map { try Certificate(der: $0.certificate) }
    let credentials = LinkCredentials(
      identity: try TLSIdentity(chain: chain, key: key), authorities: [authority.certificate] + offered,
      bundle: try TrustBundle(trustDomain: file.trustDomain, authorities: known, version: 0), joinSecret: nil, token: token)
    let (events, sink) = AsyncStream.makeStream(of: LinkEvent.self)
    let local = LocalNode(
      name: claimed, cluster: file.cluster, incarnation: .max / 2, trustDomain: file.trustDomain,
      address: try #require(SocketAddress(endpoint: node.node.address, port: 0)))
    let links = try LinkNetwork(loop: node.loop, local: local, credentials: credentials) { sink.yield($0) }
    links.prove(MemberKeys(authority: authority.key, shared: []))
    links.setPeers([other: try #require(SocketAddress(endpoint: address, port: file.ports.link))])
    var isUp = false
    waiting: for await event in events {
      switch event {
      case .up: isUp = true
      case .refused(_, let byPeer, _, _, let text): #expect(byPeer, "\(text)")
      case .failed(_, _, let text): Issue.record("\(text)")
      default: continue waiting
      }
      break
    }
    await links.close(reason: "done")
    return isUp
  }
}
