import Capture
import FoundationEssentials
import Nodes

/// Looks for nftables chains that would keep traffic from the node. Whether packets pass shows only on another host.
enum FirewallChecks {
  /// Of `nft --json`.
  private struct Listing: Decodable {
    struct Item: Decodable { var chain: Chain? }
    var nftables: [Item]
  }

  private struct Chain: Decodable {
    var family: String
    var table: String
    var name: String
    var type: String?
    var hook: String?
    var prio: Int?
    var policy: String?
    var path: String { "\(family) \(table) \(name)" }
  }

  private static let capturePriority = -110

  static func all(ports: MeshPorts) -> [CheckResult] {
    guard let text = try? ChildProcess.output(of: ["nft", "--json", "list", "chains"]),
      let json = text.split(separator: "\n").first(where: { $0.hasPrefix("{") }),
      let listing = try? JSONDecoder().decode(Listing.self, from: Data(json.utf8))
    else { return [.skipped(.firewall, "the packet rules cannot be read", fix: "run this as root, with nftables installed")] }
    let chains = listing.nftables.compactMap(\.chain)
    let problems = chains.compactMap { dropping($0, ports) ?? translating($0) } + orphaned(among: Set(chains.map(\.table)))
    return problems.isEmpty ? [.ok(.firewall, "no chain drops the node's ports by default, or precedes capture")] : problems
  }

  /// The kernel removes an owned table with its node; the base table stays.
  private static func orphaned(among tables: Set<String>) -> [CheckResult] {
    guard tables.contains(HostRules.baseTableName), !tables.contains(where: { $0.hasPrefix(HostRules.ownedTablePrefix) })
    else { return [] }
    return [
      .warning(
        .firewall, "table inet \(HostRules.baseTableName) is loaded, but no node captures",
        why: "it refuses virtual addresses, STRICT ports and workloads with --fail-closed",
        fix: "start the node; to take this host's services out of the mesh: mesh-node detach --all")
    ]
  }

  private static func dropping(_ chain: Chain, _ ports: MeshPorts) -> CheckResult? {
    guard chain.hook == "input", chain.policy == "drop" else { return nil }
    let rules = (try? ChildProcess.output(of: ["nft", "list", "table", chain.family, chain.table])) ?? ""
    let numbers = Set(rules.split { !$0.isNumber }.compactMap { UInt16($0) })
    guard let port = [ports.mesh, ports.link].first(where: { !numbers.contains($0) }) else { return nil }
    return .warning(
      .firewall, "chain \(chain.path) drops by default, and no rule names port \(port)",
      why: "other nodes may not reach this one",
      fix: "accept TCP \(ports.mesh), TCP \(ports.link) and UDP \(ports.link) from them")
  }

  private static func translating(_ chain: Chain) -> CheckResult? {
    guard chain.type == "nat", chain.hook == "output", let priority = chain.prio, priority < capturePriority,
      !chain.table.hasPrefix("mesh")
    else { return nil }
    return .warning(
      .firewall, "chain \(chain.path) translates addresses at priority \(priority)",
      why: "calls that it translates are not captured", fix: "give it a priority above \(capturePriority)")
  }
}
