import Capture
import FeatureSupport
import Glibc
import Membership
import MeshActors
import MeshObjects
import Networking
import NodeSetup
import Primitives
import SnapshotModel

/// Checks a registration against its user's grants, and refuses settings that could harm others.
struct GrantCheck {
  enum CaptureMode { case host, ownNetwork }

  let peer: PeerCredentials
  private let name: String
  private let grants: [WorkloadGrant]
  private let outboundPorts: Range<Int>
  private let nodeAddresses: [String]
  private let nodePorts: [UInt16]

  init(of peer: PeerCredentials, named name: String, _ users: LocalUsers, nodeAddresses: [String], nodePorts: [UInt16]) {
    self.peer = peer
    self.name = name
    self.nodeAddresses = nodeAddresses
    self.nodePorts = nodePorts
    grants = users.grants.filter { $0.isFor(peer.user, named: name) }
    outboundPorts = users.outboundPorts
  }

  init(of peer: PeerCredentials, on node: NodeSettings) {
    let ports = node.ports
    self.init(
      of: peer, named: AuditedClient.name(of: peer.user), node.users, nodeAddresses: node.hosts.all,
      nodePorts: [ports.link, ports.mesh, ports.metrics, ports.health, HostRules.inboundPort])
  }

  func hasGrant(in namespace: String) -> Bool { grants.contains { $0.namespace == namespace } }

  /// Limits the port to the outbound range, or the node would open any port that a re-registering workload names.
  func keeps(outboundPort port: UInt16) -> Bool { outboundPorts.contains(Int(port)) }

  /// Nil if one of the user's grants covers the workload, and it asks for nothing that only administrators may. Otherwise the
  /// denial names what the closest grant lacks.
  func denial(of workload: WorkloadRegistration, _ capture: CaptureMode?, _ sockets: ListeningSockets) -> DeniedAction? {
    let needed = grant(for: workload, capture, sockets)
    let nearest = grants.filter { $0.namespace == needed.namespace }.map { $0.missing(of: needed) }.min { $0.count < $1.count }
    let missing = nearest ?? ["the namespace \(needed.namespace)"]
    guard missing.isEmpty else {
      return denial(
        "register \(workload.key)",
        needs: "a grant in workloadUsers for \(missing.prefix(GrantLimits.partsNamedMax).joined(separator: " and "))",
        "add it with: \(needed.command)")
    }
    return excess(of: workload, hasOwnNetwork: capture == .ownNetwork).map {
      denial("register \(workload.key) with \($0.part)", needs: "the permission to administer", $0.remedy)
    }
  }

  /// The minimal grant that lets the user register the workload.
  func grant(for workload: WorkloadRegistration, _ capture: CaptureMode?, _ sockets: ListeningSockets) -> WorkloadGrant {
    var needed = WorkloadGrant(for: workload, of: name, isCaptured: capture != nil)
    // The node sends requests to these ports, so they must not belong to another user's program or to the node.
    let applicationPorts = workload.ports.map(\.port) + [workload.metrics?.port, workload.healthCheck.port].compactMap(\.self)
    var called = capture == .ownNetwork ? [] : applicationPorts.map { (workload.address, $0) }
    if case .envoySidecar(let port, _)? = workload.xdsRole { called.append((nodeAddresses[0], port)) }
    var ports = Set(workload.forwards.map(\.port).filter(isReserved))
    for (host, port) in called {
      let owners = IPAddress(host).map { sockets.owners(at: $0, port: port) } ?? []
      if isReserved(port) || !owners.isSubset(of: [peer.user]) { ports.insert(port) }
    }
    // Check UDP too, since a Service can declare any registered port number as UDP at any time.
    if capture != .ownNetwork, let address = IPAddress(workload.address) {
      ports.formUnion(workload.ports.map(\.port).filter { !sockets.udpOwners(at: address, port: $0).isSubset(of: [peer.user]) })
    }
    needed.ports = ports.sorted()
    return needed
  }

  private func isReserved(_ port: UInt16) -> Bool {
    port < GrantLimits.firstUnprivilegedPort || nodePorts.contains(port) || outboundPorts.contains(Int(port))
  }

  /// A part of the registration that no grant allows.
  private func excess(of workload: WorkloadRegistration, hasOwnNetwork: Bool) -> (part: String, remedy: String)? {
    let prefixes = [workload.service.string] + (workload.port == nil ? [WorkloadFacts.commandService] : [])
    if !prefixes.contains(where: { "\(workload.name)-".hasPrefix("\($0)-") }) {
      return ("a name that another service may need", "begin --name with \(workload.service)-")
    }
    if !hasOwnNetwork, !(nodeAddresses + ["127.0.0.1", "::1"]).contains(workload.address) {
      return ("the address \(workload.address)", "use --address 127.0.0.1, or the node's address")
    }
    if case .command = workload.healthCheck.method {
      return ("a command that the node runs", "ask by --health-path or --health-grpc")
    }
    if !workload.serviceChecks.isEmpty { return ("further services", "leave out --service-check, or use sudo") }
    if workload.healthCheck.period < GrantLimits.healthPeriodMin {
      return ("so many health checks", "use a --health-period of \(Int(GrantLimits.healthPeriodMin.inMilliseconds))ms or more")
    }
    if workload.ports.count + workload.forwards.count > GrantLimits.portsMax {
      return ("so many ports", "name at most \(GrantLimits.portsMax) by --port and --forward")
    }
    if workload.weight > GrantLimits.weightMax { return ("that weight", "use at most \(GrantLimits.weightMax)") }
    return nil
  }

  func denial(_ act: String, needs right: String, _ remedy: String) -> DeniedAction {
    DeniedAction(.user(uid: peer.user), mayNot: act, needs: right, remedy: remedy, process: peer.process)
  }
}

/// Bounds of the registrations of a user with a grant. `WorkloadLimits.workloadsPerGranteeMax` bounds their number.
enum GrantLimits {
  static let firstUnprivilegedPort: UInt16 = 1024
  /// The shortest health check period, limited because checks share a thread with gossip.
  static let healthPeriodMin: Duration = .milliseconds(100)
  /// The most ports and forwards per workload. Each forward uses file descriptors, and each port registry space.
  static let portsMax = 16
  /// The most missing permissions listed in a denial, which is also written to the audit log.
  static let partsNamedMax = 4
  /// As `run --weight`.
  static let weightMax: UInt32 = 10_000
  /// The burst limit, since every node compiles each registration. It lets all workloads re-register after a reload.
  static let registrationsAtOnce = 2 * WorkloadLimits.workloadsPerGranteeMax
  static let registrationsPerSecond = 2
}
