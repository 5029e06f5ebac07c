import AdminProtocol
import Membership
import MeshObjects
import Primitives

/// The facts about a node that hold as long as its process runs, most of them from its cluster file. It is a class because
/// many handlers contain it, and each would get its own code to copy all fields.
public final class NodeSettings: Sendable {
  let name: NodeName
  let cluster: DNSLabel
  let hosts: NodeHosts
  let address: String
  let secondAddress: String?
  let ports: NodePorts
  let domain: String
  let trustDomain: String
  let isolatesTenants: Bool
  let clusterFilePath: String
  let joinSecretPath: String
  let users: LocalUsers
  let version: VersionInfo
  let startedAt: ContinuousClock.Instant

  public init(
    name: NodeName, cluster: DNSLabel, hosts: NodeHosts, address: String, secondAddress: String?, ports: NodePorts,
    domain: String, trustDomain: String, isolatesTenants: Bool, clusterFilePath: String, joinSecretPath: String,
    users: LocalUsers, version: VersionInfo, startedAt: ContinuousClock.Instant
  ) {
    self.name = name
    self.cluster = cluster
    self.hosts = hosts
    self.address = address
    self.secondAddress = secondAddress
    self.ports = ports
    self.domain = domain
    self.trustDomain = trustDomain
    self.isolatesTenants = isolatesTenants
    self.clusterFilePath = clusterFilePath
    self.joinSecretPath = joinSecretPath
    self.users = users
    self.version = version
    self.startedAt = startedAt
  }
}
