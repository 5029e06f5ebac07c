import HTTPCodec
import SnapshotModel

/// The connection managers of this node's listeners in one state.
final class ManagerTable: Sendable {
  private struct Ports {
    /// The manager of the ports that no patch names.
    let others: ConnectionManager
    /// The managers of the ports that patches name.
    var named: [UInt16: ConnectionManager] = [:]
    /// The manager for a connection on which each request names its own destination port.
    var shared: ConnectionManager

    subscript(port: UInt16) -> ConnectionManager { named[port] ?? others }
  }

  /// Listeners with equal settings share a manager.
  private struct Builder {
    /// No patch names this port, so it gets the settings that hold for every port.
    static let unnamedPort: UInt16 = 0

    let defaults: ProxyDefaults
    let options: ProxyOptions
    var made: [(settings: [ListenerSetting], parserMinimums: MeshHopSettings?, manager: ConnectionManager)] = []
    var logs: [RequestLog] = []

    mutating func manager(_ settings: [ListenerSetting], parserMinimums: MeshHopSettings? = nil) -> ConnectionManager {
      if let known = made.first(where: { $0.parserMinimums == parserMinimums && $0.settings == settings }) {
        return known.manager
      }
      let manager = ConnectionManager(settings, of: defaults, options, parserMinimums: parserMinimums, firstLog: logs.count)
      logs += manager.patches.logs.map(\.log)
      made.append((settings, parserMinimums, manager))
      return manager
    }

    /// The managers of one workload's inbound ports. Their parsers accept at least what another node may pass on.
    mutating func inboundPorts(_ patches: [MatchedSettings], hop: MeshHopSettings, isTLS: Bool) -> Ports {
      managersByPort(patches, parserMinimums: hop) { PatchSite(inbound: $0, isTLS: isTLS) }
    }

    /// The managers of the ports that one workload calls. `shared` gets the largest limits of any named port, since a request
    /// is parsed before its port is known.
    mutating func outboundPorts(_ patches: [MatchedSettings]) -> Ports {
      var ports = managersByPort(patches, parserMinimums: nil) { PatchSite(outbound: $0) }
      if ports.named.isEmpty { return ports }
      var largest = MeshHopSettings()
      for limits in ports.named.values.map(\.limits) {
        largest.include(.headBytes(limits.headBytes))
        largest.include(.headerCount(limits.fields))
      }
      ports.shared = manager(patches.settings(at: PatchSite(outbound: Self.unnamedPort)), parserMinimums: largest)
      return ports
    }

    private mutating func managersByPort(
      _ patches: [MatchedSettings], parserMinimums: MeshHopSettings?, at site: (UInt16) -> PatchSite
    ) -> Ports {
      let others = manager(patches.settings(at: site(Self.unnamedPort)), parserMinimums: parserMinimums)
      var ports = Ports(others: others, shared: others)
      for port in patches.flatMap(\.namedPorts) {
        ports.named[port] = manager(patches.settings(at: site(port)), parserMinimums: parserMinimums)
      }
      return ports
    }
  }

  /// Parallel to `MeshSnapshot.gateways`.
  private let gateways: [ConnectionManager]
  /// Parallel to `MeshSnapshot.localWorkloads`.
  private let workloads: [(secure: Ports, plain: Ports, outbound: Ports)]
  /// The logs of all managers; `ConnectionManager.firstLog` is an index.
  let logs: [RequestLog]

  /// Returns nil if no EnvoyFilter patch affects this node's listeners.
  init?(_ snapshot: MeshSnapshot, _ options: ProxyOptions) {
    let hop = snapshot.settings.meshHop
    guard
      hop != MeshHopSettings() || snapshot.gateways.contains(where: { !$0.settings.isEmpty })
        || snapshot.localWorkloads.contains(where: { !$0.listenerPatches.isEmpty })
    else { return nil }
    var builder = Builder(defaults: snapshot.settings.proxy, options: options)
    gateways = snapshot.gateways.map { builder.manager($0.settings) }
    workloads = snapshot.localWorkloads.map(\.listenerPatches).map { patches in
      (
        builder.inboundPorts(patches, hop: hop, isTLS: true),
        builder.inboundPorts(patches, hop: hop, isTLS: false),
        builder.outboundPorts(patches)
      )
    }
    logs = builder.logs
  }

  func manager(at target: InboundTarget, isTLS: Bool) -> ConnectionManager {
    isTLS ? workloads[target.localWorkload].secure[target.port] : workloads[target.localWorkload].plain[target.port]
  }

  func manager(from local: Int, toPort port: UInt16) -> ConnectionManager { workloads[local].outbound[port] }

  /// The manager of the latest request, whose timeouts apply to a connection that serves several destination ports.
  func manager(ofLastCallBy caller: DownstreamConnectionInfo) -> ConnectionManager? {
    guard let port = caller.lastCalledPort, workloads.indices.contains(caller.port.localWorkload) else { return nil }
    return manager(from: caller.port.localWorkload, toPort: port)
  }

  /// Nil where the connection's listener or workload is gone.
  func manager(of caller: DownstreamConnectionInfo, in state: ServingState) -> ConnectionManager? {
    if caller.port.isGateway { return caller.gateway(in: state).map { gateways[$0] } }
    if let target = caller.port.isMeshInbound ? caller.peer?.target(in: state) : caller.ownTarget(in: state) {
      return manager(at: target, isTLS: caller.isTLS)
    }
    guard workloads.indices.contains(caller.port.localWorkload) else { return nil }
    let ports = workloads[caller.port.localWorkload].outbound
    return caller.destination.map { ports[$0.port] } ?? ports.shared
  }
}
