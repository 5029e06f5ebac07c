import Cluster
import FoundationEssentials
import Networking
import NodeSetup

/// What has to be true before the demo starts nodes. Every check comes before anything is deleted.
enum DemoPreflight {
  private struct Port {
    let address: String
    let number: UInt16
    let use: String
    var isGateway: Bool = false
  }

  /// - Parameter isFresh: whether to delete the nodes' data after the checks.
  static func prepare(_ plans: [DemoPlan], isFresh: Bool) throws {
    let data = try plans.map(DemoData.init(locking:))
    try checkAreFree(plans.flatMap(ports))
    // Only a new cluster reads its configuration.
    for plan in plans where isFresh || !plan.nodes.map(plan.file.dataDirectory).contains(where: fileExists) {
      _ = try DemoPlan.objects(of: plan.file)
    }
    guard isFresh else { return try data.forEach { try $0.checkOwners() } }
    try withExtendedLifetime(data) {
      for directory in try data.flatMap({ try $0.removableDirectories() }) {
        do { try FileManager.default.removeItem(atPath: directory) } catch {
          throw CommandFailure("cannot delete \(directory): \(error)")
        }
      }
    }
  }

  static func isFree(_ address: String, _ port: UInt16) -> Bool {
    IPAddress(address).flatMap { try? Listener(on: .ip($0, port: port)) } != nil
  }

  private static func ports(of plan: DemoPlan) -> [Port] {
    // Skip the metrics port, since an installed node holds that port on 127.0.0.1.
    let own = [(plan.file.ports.mesh, "mesh"), (plan.file.ports.link, "cluster link"), (plan.file.ports.health, "health")]
    return plan.nodes.flatMap { node in own.map { Port(address: node.address, number: $0, use: "\($1) port of \(node.name)") } }
      + plan.workloads.map { Port(address: $0.address, number: $0.port, use: $0.label) }
      + plan.gateways.map { Port(address: $0.address, number: plan.gatewayPort, use: "gateway of \($0.name)", isGateway: true) }
  }

  private static func checkAreFree(_ ports: [Port]) throws {
    if let page = ports.first(where: \.isGateway), let other = ports.first(where: { !$0.isGateway && $0.number == page.number })
    {
      throw UsageError("the demo needs port \(page.number) for \(other.use); choose another for the page with --port")
    }
    let taken = ports.filter { !isFree($0.address, $0.number) }
    guard let first = taken.first else { return }
    let list = taken.map { "  \($0.address):\($0.number)  \($0.use)" }.joined(separator: "\n")
    let search = "Find the program with: ss -ltnp | grep \(first.number)"
    let advice =
      first.isGateway ? "Serve the page on another port with --port PORT. \(search)" : "Is another demo running? \(search)"
    throw CommandFailure("these ports are in use, or not open to this user:\n\(list)\n\(advice)")
  }
}
