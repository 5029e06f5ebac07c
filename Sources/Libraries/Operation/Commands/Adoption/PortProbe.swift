import AdminProtocol
import Capture
import Networking
import NodeSetup
import Primitives

/// Tries ports of this host from the other nodes and from this host's containers.
struct PortProbe {
  private static let timeout: Duration = .milliseconds(300)

  private let client: AdminClient
  private let nodeAddress: IPAddress
  private let programs: [HostSurvey.Program]
  private let otherNodeCount: Int

  /// - Parameter programs: the containers among them try the ports too.
  init(client: AdminClient, nodeAddress: IPAddress, programs: [HostSurvey.Program]) throws {
    self.client = client
    self.nodeAddress = nodeAddress
    self.programs = programs
    otherNodeCount = try client.call(AdminAPI.members).count { $0.state != "left" } - 1
  }

  /// The container's ports that are published for other hosts. A floating address counts though the host may lack it now.
  /// Nil if all its ports count as reachable, since it is on a network that extends beyond this host.
  static func reachablePorts(of container: EngineContainer, nodeAddress: IPAddress) -> Set<UInt16>? {
    guard !bypassesHost(container.network) else { return nil }
    let onBridges = bridgeAddresses()
    return container.publishedPorts { $0 != nodeAddress && ($0.isLoopback || onBridges.contains($0)) }
  }

  /// Whether one of the container's links does not end at this host, as on a macvlan, ipvlan or overlay network.
  static func bypassesHost(_ network: NetworkNamespace?) -> Bool {
    guard let ofContainer = try? network?.inside({ try? RouteSocket().interfaces() }),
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

  /// Finds which other nodes and containers can connect to each place. Other nodes can try only the node's address.
  func exposures(of places: [SocketAddress]) -> [PortExposure] {
    let listeners: [ProbeListener?] = places.map { $0.ip == nodeAddress ? try? ProbeListener(at: $0) : nil }
    defer { withExtendedLifetime(listeners) {} }
    let tried: [SocketAddress] = zip(places, listeners).map { $1?.address ?? $0 }
    let answers: [PortSurvey] = askNodes(tried.filter { $0.ip == nodeAddress }.compactMap(\.port).filter { $0 != 0 })
    let onBridges: [IPAddress] = Self.bridgeAddresses()
    return tried.map { place in
      var exposure = place.ip?.isLoopback == true ? PortExposure() : tryFromContainers(place)
      guard place.ip == nodeAddress else {
        let isOnBridge: Bool = place.ip.map(onBridges.contains) == true
        exposure.isLocal = isOnBridge || place.ip?.isLoopback == true
        if isOnBridge { exposure.isOpenToContainers = true }
        return exposure
      }
      guard let answer = answers.first(where: { $0.port == place.port }) else { return exposure }
      exposure.closedToNodes = answer.closedTo
      exposure.isOpenToSomeNode = !answer.reachedFrom.isEmpty
      exposure.isTriedByAllNodes = answer.closedTo.count + answer.reachedFrom.count >= otherNodeCount
      return exposure
    }
  }

  private func askNodes(_ ports: [UInt16]) -> [PortSurvey] {
    stride(from: 0, to: ports.count, by: PortSurvey.portsMax).flatMap { start in
      let list = ports[start...].prefix(PortSurvey.portsMax).map { "\($0)" }.joined(separator: ",")
      return (try? client.call(AdminAPI.portSurvey, query: "ports=\(list)", timeout: .seconds(30))) ?? []
    }
  }

  private func tryFromContainers(_ place: SocketAddress) -> PortExposure {
    let attempts = programs.compactMap { program -> (name: String, attempt: ConnectionAttempt)? in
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

/// A port without a listener refuses as a firewall does. So this listens there during a probe, unless another socket does.
private final class ProbeListener {
  /// Has the port that the kernel chose, if port 0 was asked for.
  let address: SocketAddress
  private let listener: Listener

  init(at place: SocketAddress) throws {
    let opened = try Listener(on: place)
    address = opened.address
    listener = opened
  }
}
