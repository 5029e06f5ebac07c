import Glibc
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

/// An ACME challenge that gateways respond to.
public struct GatewayChallenge: Hashable, Sendable {
  let isTLS: Bool
  let name: String
  let proof: String
  let namespace: String?

  /// - Parameters:
  ///   - isTLS: TLS-ALPN-01 instead of HTTP-01.
  ///   - namespace: the namespace whose gateways answer the challenge; nil for all gateways.
  public init(isTLS: Bool, name: String, proof: String, namespace: String?) {
    self.isTLS = isTLS
    self.name = name
    self.proof = proof
    self.namespace = namespace
  }

  /// The request path for an HTTP-01 challenge.
  public var path: String { "/.well-known/acme-challenge/\(proof.prefix { $0 != "." })" }

  /// For an IP address, the SNI is its reverse DNS name (RFC 8738, section 6).
  fileprivate var serverName: [UInt8] {
    guard let address = AddressForm.parse(name)?.reversed() else { return Array(name.utf8) }
    let labels =
      address.count == 4 ? address.map { "\($0)" } : address.flatMap { [$0 & 15, $0 >> 4] }.map { String($0, radix: 16) }
    return Array("\(labels.joined(separator: ".")).\(address.count == 4 ? "in-addr" : "ip6").arpa".utf8)
  }
}

/// Responds to pending ACME challenges, ahead of routes, policies and client certificates. It exists only while any are pending.
final class ChallengeAnswers: Sendable {
  static let tlsProtocol: String = "acme-tls/1"

  private let byPath: [[UInt8]: [GatewayChallenge]]
  private let byServerName: [[UInt8]: [GatewayChallenge]]
  private let contexts: [GatewayChallenge: TLSContext]

  init?(_ challenges: [GatewayChallenge], for snapshot: MeshSnapshot, after old: ChallengeAnswers?) {
    guard !challenges.isEmpty, !snapshot.gateways.isEmpty else { return nil }
    byPath = Dictionary(grouping: challenges.filter { !$0.isTLS }) { Array($0.path.utf8) }
    byServerName = Dictionary(grouping: challenges.filter(\.isTLS), by: \.serverName)
    var contexts: [GatewayChallenge: TLSContext] = [:]
    for challenge in challenges where challenge.isTLS {
      contexts[challenge] = old?.contexts[challenge] ?? Self.context(challenge)
    }
    self.contexts = contexts
  }

  private static func context(_ challenge: GatewayChallenge) -> TLSContext? {
    let key = PrivateKey.generate()
    guard let certificate = try? key.selfSigned(for: [challenge.name], proof: challenge.proof, now: Int64(time(nil))),
      let identity = try? TLSIdentity(chain: [certificate], key: key)
    else { return nil }
    return try? .server(identity: identity, trust: .nobody, protocols: [tlsProtocol], minimum: .tls12)
  }

  var needsClientHello: Bool { !contexts.isEmpty }

  /// Answers a pending HTTP-01 challenge. Nil for any other token, which may belong to an application's own ACME client.
  func reply(to head: borrowing RequestHead, at port: ListeningPort, in snapshot: MeshSnapshot) -> ProxyReply? {
    guard head.method == .get, let challenge = first(of: byPath[head.headers.copy(head.path)], at: port, in: snapshot) else {
      return nil
    }
    return ProxyReply(LocalReply(status: 200, body: challenge.proof, flags: [], details: "acme_challenge"))
  }

  func context(for hello: ClientHello, at port: ListeningPort, in snapshot: MeshSnapshot) -> TLSContext? {
    guard hello.protocols == [Array(Self.tlsProtocol.utf8)] else { return nil }
    return first(of: byServerName[hello.serverName], at: port, in: snapshot).flatMap { contexts[$0] }
  }

  func isOwn(_ context: TLSContext?) -> Bool { contexts.values.contains { $0 === context } }

  private func first(of challenges: [GatewayChallenge]?, at port: ListeningPort, in snapshot: MeshSnapshot) -> GatewayChallenge?
  {
    guard let challenges, snapshot.localWorkloads.indices.contains(port.localWorkload) else { return nil }
    let namespace = snapshot.workloads[snapshot.localWorkloads[port.localWorkload].workload].namespace
    return challenges.first { $0.namespace == nil || $0.namespace == namespace }
  }
}
