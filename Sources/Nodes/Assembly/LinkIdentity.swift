import Cluster
import Networking
import Transport

extension LocalNode {
  init(_ node: ClusterFile.Node, of file: ClusterFile, incarnation: UInt64) throws {
    self.init(
      name: node.name, cluster: file.cluster, incarnation: incarnation, trustDomain: file.trustDomain,
      address: try node.socketAddress(port: file.ports.link, from: node))
    secondAddress = node.secondAddress.flatMap { SocketAddress(endpoint: $0, port: file.ports.link) }
  }
}

extension LinkCredentials {
  /// A node that knows no authority yet verifies this node's certificate with what is offered here: this node's own
  /// authority, and the one that issued the certificate when that was another node's.
  init(_ identity: NodeIdentity, _ authority: NodeAuthority, _ trust: TrustBundle) throws {
    let own = authority.certificate
    let issuer = trust.authorities.first { $0 != own && identity.chain.last?.isIssued(by: $0) == true }
    self.init(
      identity: try TLSIdentity(chain: identity.chain, key: identity.key), authorities: [own] + (issuer.map { [$0] } ?? []),
      bundle: trust, joinSecret: nil)
  }
}
