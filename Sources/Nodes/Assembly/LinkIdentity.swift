import Cluster
import Networking
import NodeSetup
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
  /// Offers the CAs with which a peer that trusts none yet can verify this node: its own CA, and the issuing CA if that is
  /// another node's.
  init(_ identity: NodeIdentity, _ authority: NodeCA, _ trust: TrustBundle) throws {
    let own = authority.certificate
    let issuer = trust.authorities.first { $0 != own && identity.chain.last?.isIssued(by: $0) == true }
    self.init(
      identity: try TLSIdentity(chain: identity.chain, key: identity.key), authorities: [own] + (issuer.map { [$0] } ?? []),
      bundle: trust, joinSecret: nil)
  }
}
