import Capture
import FoundationEssentials
import Networking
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

  /// - Parameter firewalld: its verdict, where it runs.
  static func all(ports: MeshPorts, firewalld: CheckResult?) -> [CheckResult] {
    guard let text = try? ChildProcess.output(of: ["nft", "--json", "list", "chains"]),
      let json = text.split(separator: "\n").first(where: { $0.hasPrefix("{") }),
      let listing = try? JSONDecoder().decode(Listing.self, from: Data(json.utf8))
    else { return [.skipped(.firewall, "the packet rules cannot be read", fix: "run this as root, with nftables installed")] }
    let chains = listing.nftables.compactMap(\.chain)
    let problems =
      chains.compactMap { dropping($0, ports) ?? translating($0) } + orphaned(among: Set(chains.map(\.table)))
      + blockingCapture(chains)
    if let firewalld { return [firewalld] + problems }
    return problems.isEmpty
      ? [.ok(.firewall, "no chain drops the node's ports by default, or precedes or stops capture")] : problems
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
    guard chain.hook == "input" || chain.hook == "output", chain.policy == "drop" else { return nil }
    let rules = (try? ChildProcess.output(of: ["nft", "list", "table", chain.family, chain.table])) ?? ""
    let numbers = Set(words(reachedFrom: chain.name, in: rules).compactMap { UInt16($0) })
    guard let port = [ports.mesh, ports.link].first(where: { !numbers.contains($0) }) else { return nil }
    let isInput = chain.hook == "input"
    let hasProfile = rules.contains("chain ufw") && (ports.mesh, ports.link) == (MeshPorts().mesh, MeshPorts().link)
    return .warning(
      .firewall, "chain \(chain.path) drops by default, and no rule names port \(port)",
      why: isInput ? "other nodes may not reach this one" : "this node may not reach the others",
      fix: "accept TCP \(ports.mesh), TCP \(ports.link) and UDP \(ports.link) \(isInput ? "from" : "to") them"
        + (hasProfile ? ": ufw allow \(isInput ? "" : "out ")mesh-node" : ""))
  }

  /// Of a chain, the chains that it leads to, and the table's sets, which are listed first.
  private static func words(reachedFrom start: String, in table: String) -> [Substring] {
    let blocks = table.split(separator: "\n\tchain ")
    func name(_ block: Substring) -> Substring { block.prefix { !$0.isWhitespace } }
    var unvisited = Dictionary(blocks.dropFirst().map { (name($0), $0) }) { first, _ in first }
    var pending = blocks.prefix(1) + [unvisited.removeValue(forKey: start[...]) ?? ""]
    var words: [Substring] = []
    while let block = pending.popLast() {
      let found = block.split { $0.isWhitespace || $0 == "," }
      pending += found.compactMap { unvisited.removeValue(forKey: $0) }
      words += found.flatMap { $0.split { !$0.isNumber } }
    }
    return words
  }

  private static func blockingCapture(_ chains: [Chain]) -> [CheckResult] {
    let filters = chains.filter { $0.type == "filter" && $0.hook == "output" && !$0.table.hasPrefix("mesh") }
    guard !filters.isEmpty, let blocked = try? RedirectProbe.blockedAddresses(), !blocked.isEmpty else { return [] }
    let rules = blocked.map { address in
      let family = address.isV6 ? "ip6" : "ip"
      if chains.contains(where: { $0.name.hasPrefix("ufw") }) { return "ufw allow out to \(address)" }
      let own = filters.filter { $0.family == family || $0.family == "inet" }
      guard let chain = own.first(where: { $0.policy == "drop" }) ?? own.first, chain.name != "OUTPUT" else {
        return "\(family)tables -I OUTPUT -d \(address) -j ACCEPT"
      }
      return "nft insert rule \(chain.path) \(family) daddr \(address) accept"
    }
    let finding =
      "the firewall stops connections that are redirected to \(blocked.map(\.description).joined(separator: " and "))"
    let why =
      "captured calls and DNS queries fail, also to destinations that it allows; a rule for the interface lo does not match them"
    let fix = rules.joined(separator: "; ")
    let captures = chains.contains { $0.table.hasPrefix(HostRules.ownedTablePrefix) }
    return [captures ? .error(.firewall, finding, why: why, fix: fix) : .warning(.firewall, finding, why: why, fix: fix)]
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
