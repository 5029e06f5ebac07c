import Cluster
import Consensus
import Membership
import Primitives

extension ClusterFile {
  /// The cluster file of a node that joins with a token: the node itself, its first contacts, and the cluster settings of the token.
  public static func text(
    joining token: JoinTokenText, as name: NodeName, address: String, secondAddress: String? = nil, locality: String,
    listen: String? = nil, isGateway: Bool = false, isInstalled: Bool = false
  ) -> String {
    let contacts = token.contacts.filter { $0.name != name }.map { contact in
      entry(contact.name, address: contact.address.host, secondAddress: contact.hosts.second, locality: "", isGateway: false)
    }
    let own = entry(
      name, address: address, listen: listen, secondAddress: secondAddress, locality: locality, isGateway: isGateway)
    let ports = zip(["link", "mesh", "metrics", "health", "outboundFirst"], token.ports).map { #""\#($0)": \#($1)"# }
    let standard = JoinTokenText.Common()
    let domain = token.common.domain == standard.domain ? "" : "  \"domain\": \(JSONText.quoted(token.common.domain)),\n"
    let policy = token.common.isolatesTenants ? "  \"configuration\": { \"tenantIsolation\": true },\n" : ""
    let lifetimes = ClusterSettings.Key.allCases.compactMap { key in token.common.lifetimes[key].map { "\"\(key)\": \($0)" } }
    let certificates = lifetimes.isEmpty ? "" : "  \"certificates\": { \(lifetimes.joined(separator: ", ")) },\n"
    return """
      {
        "cluster": "\(token.cluster)",
        "trustDomain": \(JSONText.quoted("\(token.trustDomain)")),
      \(domain + policy + certificates + (isInstalled ? InstalledNode.settings : ""))\
        "voters": \(token.voters),
        "joined": true,
        "ports": { \(ports.joined(separator: ", ")) },
        "nodes": [
      \(([own] + contacts).joined(separator: ",\n"))
        ]
      }

      """
  }

  /// The cluster file of a package-installed node that bootstraps a single-node cluster.
  public static func text(
    bootstrapping cluster: DNSLabel, as name: NodeName, address: String, secondAddress: String?, locality: String,
    listen: String? = nil, isGateway: Bool, domains: RestoredDomains? = nil
  ) -> String {
    let names = [("trustDomain", domains?.trustDomain), ("domain", domains?.domain)].compactMap { key, value in
      value.map { "  \"\(key)\": \(JSONText.quoted($0)),\n" }
    }
    return """
      {
        "cluster": "\(cluster)",
      \(names.joined() + InstalledNode.settings)\
        "nodes": [
      \(entry(name, address: address, listen: listen, secondAddress: secondAddress, locality: locality, isGateway: isGateway))
        ]
      }

      """
  }

  private static func entry(
    _ name: NodeName, address: String, listen: String? = nil, secondAddress: String?, locality: String, isGateway: Bool
  )
    -> String
  {
    let own: String = listen.map { #", "listen": \#(JSONText.quoted($0))"# } ?? ""
    let second = secondAddress.map { #", "secondAddress": \#(JSONText.quoted($0))"# } ?? ""
    let place = locality.isEmpty ? "" : #", "locality": \#(JSONText.quoted(locality))"#
    let gateway = isGateway ? #", "gateway": true"# : ""
    return #"    { "name": "\#(name)", "address": \#(JSONText.quoted(address))\#(own)\#(second)\#(place)\#(gateway) }"#
  }

  /// Creates a join token for this cluster. `contacts` are the seed nodes.
  ///
  /// - Parameter decided: the settings in the Raft log, which override those of this file.
  public func newToken(contacts: [Seed], decided: ClusterSettings = ClusterSettings()) -> JoinTokenText {
    let settings = settings.changed(by: decided)
    let lifetimes = [ClusterSettings.Key.workloadSeconds, .nodeSeconds, .authoritySeconds].compactMap { key in
      settings[key].flatMap { $0 == key.defaultValue ? nil : (key, $0) }
    }
    var common = JoinTokenText.Common()
    common.domain = domain
    common.isolatesTenants = settings.isolatesTenants == true
    common.lifetimes = ClusterSettings(Dictionary(uniqueKeysWithValues: lifetimes))
    return JoinTokenText(
      cluster: cluster, trustDomain: trustDomain, voters: settings.voters ?? voters,
      ports: [ports.link, ports.mesh, ports.metrics, ports.health, ports.outboundFirst], contacts: contacts,
      common: common)
  }
}

extension MeshPorts {
  /// The ports of the cluster that has made the token.
  public init(of token: JoinTokenText) {
    self.init()
    let fields: [WritableKeyPath<MeshPorts, UInt16>] = [\.link, \.mesh, \.metrics, \.health, \.outboundFirst]
    for (field, port) in zip(fields, token.ports) { self[keyPath: field] = port }
  }
}

extension JoinTokenText {
  /// The members that the token names.
  public var contactHosts: [(name: String, addresses: [String])] { contacts.map { ($0.name.string, $0.hosts.all) } }

  /// Where a member of that name is, if the token names it.
  public func address(of name: NodeName) -> String? { contacts.first { $0.name == name }?.address.host }
}

extension ClusterFile {
  public var settings: ClusterSettings {
    ClusterSettings([
      .voters: UInt64(voters), .tenantIsolation: configuration.isolatesTenants ? 1 : 0,
      .workloadSeconds: UInt64(certificates.workload.inSeconds), .nodeSeconds: UInt64(certificates.node.inSeconds),
      .authoritySeconds: UInt64(certificates.authority.inSeconds), .forgetDeadNodesSeconds: forgetDeadNodesSeconds,
    ])
  }
}

/// The domains that a cluster's policies and host names use; nil if the backup shows the default or nothing.
public struct RestoredDomains: Sendable {
  public var trustDomain: String?
  public var domain: String?

  public init(trustDomain: String?, domain: String?) {
    self.trustDomain = trustDomain
    self.domain = domain
  }
}
