import AdminProtocol
import Capture
import Networking
import NodeSetup
import Primitives

/// Tries ports of this host from the other nodes and from this host's containers.
struct PortProbe {
  private static let timeout: Duration = .milliseconds(300)

  let client: AdminClient
  let survey: HostSurvey

  /// The container's ports that are published for other hosts. A floating address counts though the host may lack it now.
  /// Nil if all its ports count as reachable, since it is on a network that extends beyond this host.
  static func reachablePorts(of container: EngineContainer, nodeAddress: IPAddress) -> Set<UInt16>? {
    guard !bypassesHost(container) else { return nil }
    let onBridges = bridgeAddresses()
    return container.publishedPorts { $0 != nodeAddress && ($0.isLoopback || onBridges.contains($0)) }
  }

  /// Whether one of the container's links does not end at this host, as on a macvlan, ipvlan or overlay network.
  private static func bypassesHost(_ container: EngineContainer) -> Bool {
    guard let ofContainer = try? container.network?.inside({ try? RouteSocket().interfaces() }),
      let ofHost = try? RouteSocket().interfaces()
    else { return false }
    return ofContainer.contains { end in
      // Engines name their interfaces eth0, eth1 and so on. The others were made inside the container.
      let isOfEngine = end.name.hasPrefix("eth") && UInt(end.name.dropFirst(3)) != nil
      // The two ends of a veth pair each have the other's index as their `link`.
      let hasPeerOnHost: Bool = ofHost.contains { $0.index == end.link && $0.link == end.index }
      return isOfEngine && end.link != 0 && !hasPeerOnHost
    }
  }

  /// The addresses on the bridges of container engines, which no other host reaches. Docker's `br-` precedes a network's id.
  private static func bridgeAddresses() -> [IPAddress] {
    ClusterFile.addressesByInterface().compactMap { name, text in
      let isOfNetwork = name.hasPrefix("br-") && name.dropFirst(3).count(where: \.isHexDigit) == 12
      return isOfNetwork || ["docker", "podman", "cni-podman", "nomad"].contains(where: name.hasPrefix) ? IPAddress(text) : nil
    }
  }

  /// Finds which other nodes and containers can connect to each port.
  ///
  /// - Parameter places: the ports to try, which must all have the same IP address.
  func exposures(of places: [SocketAddress]) -> [PortExposure] {
    guard let address = places.first?.ip else { return [] }
    let isOnBridge = address != survey.nodeAddress && Self.bridgeAddresses().contains(address)
    let otherNodeCount = ((try? client.call(AdminAPI.members))?.count { $0.state != "left" } ?? 0) - 1
    let answers = address == survey.nodeAddress ? askNodes(places.compactMap(\.port)) : []
    return places.map { place in
      var exposure = tryFromContainers(place)
      let answer = answers.first { $0.port == place.port }
      exposure.closedToNodes = answer?.closedTo ?? []
      exposure.isClosedToAllNodes = isOnBridge || answer?.closedTo.count == otherNodeCount
      if isOnBridge { exposure.isOpenToContainers = true }
      exposure.isOpenToAllNodes = answer?.reachedFrom.count == otherNodeCount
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
