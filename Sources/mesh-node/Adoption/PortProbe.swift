import Admin
import Capture
import Networking
import Nodes
import Primitives
import SnapshotModel

/// Tries ports of this host from the other nodes and from this host's containers.
struct PortProbe {
  private static let timeout: Duration = .milliseconds(300)

  let client: AdminClient
  let survey: HostSurvey

  /// The container's ports that are published on an address that other hosts can reach.
  static func reachablePorts(of container: EngineContainer, besides known: some Sequence<UInt16>, nodeAddress: IPAddress)
    -> ReachablePorts
  {
    let outward = [nodeAddress] + hostAddresses(onBridges: false).filter { !$0.isLoopback }
    return ReachablePorts(container.ports(publishedOn: outward).subtracting(known))
  }

  /// - Parameter onBridges: selects the bridges of container engines, which no other host reaches, or the other interfaces.
  private static func hostAddresses(onBridges: Bool) -> [IPAddress] {
    let bridges = ["docker", "br-", "podman", "cni-podman", "nomad"]
    return ClusterFile.addressesByInterface().compactMap { name, text in
      bridges.contains(where: name.hasPrefix) == onBridges ? IPAddress(text) : nil
    }
  }

  /// - Parameter places: all at one address.
  func exposures(of places: [SocketAddress]) -> [PortExposure] {
    guard let address = places.first?.ip else { return [] }
    let isOnBridge = address != survey.nodeAddress && Self.hostAddresses(onBridges: true).contains(address)
    let others = ((try? client.call(AdminAPI.members))?.count { $0.state != "left" } ?? 0) - 1
    let answers = address == survey.nodeAddress ? askNodes(places.compactMap(\.port)) : []
    return places.map { place in
      var exposure = tryFromContainers(place)
      let answer = answers.first { $0.port == place.port }
      exposure.closedToNodes = answer?.closedTo ?? []
      exposure.isClosedToAllNodes = isOnBridge || answer?.closedTo.count == others
      if isOnBridge { exposure.isOpenToContainers = true }
      exposure.isOpenToAllNodes = answer?.reachedFrom.count == others
      return exposure
    }
  }

  private func askNodes(_ ports: [UInt16]) -> [PortSurvey] {
    stride(from: 0, to: ports.count, by: PortSurvey.portsMax).flatMap { start in
      let list = ports[start...].prefix(PortSurvey.portsMax).map { "\($0)" }.joined(separator: ",")
      return (try? client.call(AdminAPI.portSurvey, query: "ports=\(list)")) ?? []
    }
  }

  private func tryFromContainers(_ place: SocketAddress) -> PortExposure {
    let attempts = survey.programs.compactMap { program -> (name: String, attempt: ConnectionAttempt)? in
      // The socket mark keeps an attached container's rules from redirecting the probe.
      let attempt = try? program.process.flatMap(NetworkNamespace.init(ofProcess:))?.inside {
        ConnectionAttempt(place, mark: PrivateNetwork.mark)
      }
      return attempt.map { (program.id, $0) }
    }
    let deadline = ContinuousClock.now + Self.timeout
    var exposure = PortExposure()
    exposure.closedToContainers = attempts.filter { $0.attempt.finish(by: deadline) != nil }.map(\.name).sorted()
    exposure.isOpenToContainers = exposure.closedToContainers.count < attempts.count
    return exposure
  }
}
