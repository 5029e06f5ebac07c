import HTTPClient
import Networking
import SnapshotModel
import Testing

@testable import MeshActors

extension EgressAllowlist {
  /// Of a cluster whose node 192.0.2.1 has a gateway on port 443.
  init(_ rules: HostConfinement = HostConfinement()) {
    self.init(
      confinement: { rules },
      nodes: {
        var nodes = AddressRule.Nodes()
        nodes.addresses = Set([IPAddress("192.0.2.1")].compactMap(\.self))
        nodes.publicPorts = Set(nodes.addresses.map { SocketAddress.ip($0, port: 443) })
        return nodes
      })
  }
}

@Suite struct EgressAllowlistTests {
  private func allowlist(migrated: Set<HostPermission> = []) -> EgressAllowlist {
    var grants = HostGrants()
    grants.localEndpointNamespaces = ["trusted"]
    return EgressAllowlist(HostConfinement(grants, migrated: migrated, teams: ["shop", "trusted"]))
  }

  private func admits(_ rule: AddressRule, _ text: String, port: UInt16 = 9443) -> Bool {
    IPAddress(text).map { rule.refusal(of: $0, port: port, for: "server.test") == nil } ?? false
  }

  @Test func `a team reaches a node only at its gateway`() async {
    let allowlist = allowlist(migrated: [HostPermission(.localEndpointNamespaces, in: "shop")])
    let rules = [
      await allowlist.rule(in: "shop", allowing: []), await allowlist.rule(ofIssuerIn: "shop", calling: "server.test"),
    ]
    for rule in rules + rules.map(\.withoutPrivateNetworks) {
      for address in ["192.0.2.1", "::ffff:192.0.2.1", "64:ff9b::c000:201", "127.0.0.1"] { #expect(!admits(rule, address)) }
      #expect(admits(rule, "192.0.2.1", port: 443) && admits(rule, "192.0.2.2"))
    }
  }

  @Test func `the cluster file opens the nodes to a team`() async {
    let allowlist = allowlist()
    let (listed, trusted) = (
      await allowlist.rule(in: "shop", allowing: ["server.test"]), await allowlist.rule(in: "trusted", allowing: [])
    )
    #expect(admits(listed, "192.0.2.1") && admits(trusted, "192.0.2.1") && !admits(trusted, "127.0.0.1"))
  }

  @Test(arguments: [false, true]) func `the Issuers of others need a permission, and their providers none`(isKept: Bool) async {
    let allowlist = allowlist(migrated: isKept ? [HostPermission(.localEndpointNamespaces, in: "bank")] : [])
    let provider = await allowlist.rule(in: "bank", allowing: [])
    let issuer = await allowlist.rule(ofIssuerIn: "bank", calling: "server.test")
    let clusterIssuer = await allowlist.rule(ofIssuerIn: nil, calling: "server.test")
    #expect(admits(provider, "192.0.2.1") && admits(issuer, "192.0.2.1") == isKept && admits(clusterIssuer, "127.0.0.1"))
  }
}
