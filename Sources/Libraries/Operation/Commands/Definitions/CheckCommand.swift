import AdminProtocol
import Capture
import Cluster
import Networking
import NodeSetup
import Primitives

extension Command {
  static let check = Command(
    "check", .run, scope: .node, traits: [.fitsEitherCluster], summary: "check this host and its node for problems",
    discussion: """
      Checks the kernel, permissions, ports, peers, clock, DNS, firewall and disk, and changes nothing. Each finding says why
      it matters and what to do. The exit code is 1 if a check fails; warnings do not count.

      On a host without a cluster file, it checks whether a node could run, as --pre does.
      """,
    examples: ["sudo mesh-node check", "mesh-node check --pre --token @token"],
    options: [
      .flag("verbose", "in a terminal, also list the checks that have passed"),
      .flag("pre", "check a host whose node has not been started; its ports must be free"),
      .value("token", "@FILE", "try to reach the nodes listed in this join token, without using it up"),
      .value("resolve", "NAME", "also resolve this name, as an application on this host would"),
    ]
  ) { try runChecks($0) }

  /// Inlined into the command's async closure, this crashes the optimiser of Swift 6.3.
  @inline(never) private static func runChecks(_ arguments: Arguments) throws -> ExitStatus {
    let token = try arguments.value("token").map { try TokenStart(TokenArgument.text($0)).token }
    let path = try arguments.namedFile ?? arguments.fileChoice.path(for: arguments.flag("pre") ? .stoppedNode : .node)
    let hasFile = path != ClusterFile.standardPath || fileExists(path) || arguments.value("config") != nil
    var results = try hasFile && token == nil ? checkNode(arguments) : checkNewHost(token)
    if let name = arguments.value("resolve") { results.append(NetworkChecks.lookup(of: name)) }
    let listsPasses = arguments.flag("verbose") || !Terminal.isInteractive
    try show(results, as: arguments.format) { CheckResult.report($0, listsPasses: listsPasses) }
    return results.contains { $0.outcome == .error } ? .failed : .done
  }

  private static func checkNewHost(_ token: JoinTokenText?) -> [CheckResult] {
    let ports = token.map(MeshPorts.init(of:)) ?? MeshPorts()
    let address = (try? token?.sourceAddress()).flatMap { IPAddress($0) } ?? .any
    let peers = token?.peers ?? []
    return HostChecks.all(dataDirectory: InstalledNode.stateDirectory)
      + FirewallChecks.all(firewalld: FirewalldChecks()?.ofNode(at: address, ports))
      + NetworkChecks.freePorts(ports, at: address) + NetworkChecks.reachability(of: peers, ports, severity: .error)
  }

  /// Checks the host, and then its running node. With `--pre`, or if the node does not run, checks whether it could start.
  private static func checkNode(_ arguments: Arguments) throws -> [CheckResult] {
    let file = try ClusterFile.load(arguments)
    let node = try file.chosenNode(arguments)
    let (placed, addressChangeNote) = file.placed(node)
    let firewalld = FirewalldChecks()
    let address = placed.ipAddresses.first ?? .any
    var results =
      HostChecks.all(dataDirectory: file.dataDirectory(of: node))
      + FirewallChecks.all(firewalld: firewalld?.ofNode(at: address, file.ports)) + SavedFirewall.checks
    if !arguments.flag("pre") {
      let client = try AdminClient(arguments)
      do {
        let nodeResults =
          try NodeChecks.all(client, of: node, ports: file.ports).filter { nodeResult in
            !results.contains { $0.finding == nodeResult.finding }
          }
          + IdentityChecks.all(client)
        results += try firewalld?.ofGateways(client.call(AdminAPI.status).listeners, ofNodeAt: address) ?? []
        return results + ContainerChecks.added(to: nodeResults, client)
      } catch let failure as CommandFailure {
        let finding = String(failure.message.prefix { $0 != "\n" })
        if client.isForbidden {
          return results + [.error(.rights, finding, why: "the node cannot be checked", fix: "use sudo")]
        }
        if let process = NodeLock(of: node, in: file).holder() {
          let why = "its process \(process) runs, so it is starting, overloaded or frozen"
          return results + [.error(.node, finding, why: why, fix: "check again; if it stays so: mesh-node stop, then start it")]
        }
        results.append(stoppedNodeError(finding, isInstalled: file.path == InstalledNode.clusterFile))
      } catch let failure as AdminFailure where failure.code == .forbidden {
        return results + [.error(.rights, failure.message, why: "the node cannot be checked", fix: "use sudo")]
      }
    }
    // From here on, the node is not running, or `--pre` says that it has not been started.
    if Maintenance.hasBegun, file.path == InstalledNode.clusterFile {
      results.append(
        .warning(
          .node, "this host is in maintenance", why: "its attached units may be stopped", fix: "mesh-node node maintenance end")
      )
    }
    results += ServiceChecks.all(of: node, in: file)
    results += ClusterChecks.firstConfiguration(of: file, on: node)
    _ = try? ProcessSettings.raiseDescriptorLimit()
    if let addressChangeNote { results.append(.warning(.ports, addressChangeNote)) }
    results += [HostChecks.openFiles] + placed.ipAddresses.flatMap { NetworkChecks.freePorts(file.ports, at: $0) }
    // Unreachable peers are only warnings, since in a new cluster they have not been started either.
    let peers = file.nodes.filter { $0 != node }.map {
      NetworkChecks.Peer(name: $0.name.string, address: node.peerAddress($0.dialledAddress, second: $0.secondAddress))
    }
    return results + NetworkChecks.reachability(of: peers, file.ports, severity: .warning)
  }

  /// The error for a node that does not run, with the command that starts it.
  private static func stoppedNodeError(_ finding: String, isInstalled: Bool) -> CheckResult {
    let serviceStart = SystemService.hasLeft ? SystemService.joinAfterLeaving : "systemctl start mesh-node"
    let start = isInstalled ? serviceStart : "mesh-node start"
    let runningUnits = isInstalled ? AttachedUnit.running.map(\.unit) : []
    let why =
      runningUnits.isEmpty
      ? "this host's workloads are outside the mesh"
      : "\(runningUnits.joined(separator: ", ")) run without it; to their peers on other hosts that is a network partition"
    return .error(.node, finding, why: why, fix: Maintenance.hasBegun ? "mesh-node node maintenance end" : start)
  }
}
