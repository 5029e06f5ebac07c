import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Traffic

// The ports of this node's workloads that calls lead to, and their policies.
extension ServingState {
  /// The policies of a workload that this state knows, for the service that is called.
  func policies(at target: InboundTarget) -> InboundPolicies? {
    // A call that began before its workload registered has service indices from an older state.
    let service: Int? = target.isNew || target.isAmbiguous ? nil : target.service
    return policies.lend(at: target.localWorkload) { $0?.policies(forService: service) }
  }

  /// Whether the workload's steps may change a request on its way to the application.
  func changesRequests(to target: InboundTarget) -> Bool {
    filters != nil || policies(at: target)?.changesRequests == true
  }

  /// The applications that have gained, lost or changed their limits, as `InboundTarget.endpoint` names them.
  func applications(withOtherLimitsThanIn old: ServingState) -> Set<UInt64> {
    func areSame(_ a: [ApplicationLimits], _ b: [ApplicationLimits]) -> Bool {
      a.elementsEqual(b) { $0.load === $1.load && $0.pool == $1.pool }
    }
    if areSame(old.applicationLimits, applicationLimits) { return [] }
    let before = old.limitsByApplication
    let after = limitsByApplication
    return Set(before.keys).union(after.keys).filter { !areSame(before[$0] ?? [], after[$0] ?? []) }
  }

  private var limitsByApplication: [UInt64: [ApplicationLimits]] {
    var limits: [UInt64: [ApplicationLimits]] = [:]
    for (index, workload) in snapshot.localWorkloads.enumerated() {
      for target in inboundTargets.byWorkload[index]
        + workload.listeners.compactMap({ ownTarget(of: $0, localWorkload: index) })
      {
        if let cluster = target.cluster { limits[target.endpoint, default: []].append(applicationLimits[cluster]) }
      }
    }
    return limits
  }

  /// The port that a server name of the mesh port leads to.
  func inboundTarget(serverName: [UInt8]) -> InboundTarget? { inboundTargets[serverName] }

  /// Whether an SNI name on the mesh port selects a TCP or UDP port of a local workload.
  func serves(serverName: [UInt8]) -> Bool { inboundTargets[serverName] != nil || inboundTargets.udp[serverName] != nil }

  /// The server name of a port of a local workload.
  func inboundName(of target: InboundTarget) -> [UInt8] {
    guard snapshot.localWorkloads.indices.contains(target.localWorkload) else { return [] }
    let index = snapshot.localWorkloads[target.localWorkload].workload
    guard snapshot.workloads.indices.contains(index) else { return [] }
    return InboundTargets.serverName(target.port, snapshot.workloads[index])
  }

  /// The inbound target for a local endpoint; nil if its workload has left.
  ///
  /// - Parameter service: the one that the client has called.
  func target(of endpoint: Endpoint, for service: Int?, latest: @autoclosure () -> ServingState) -> InboundTarget? {
    guard endpoint.isLocal, let local = endpoint.workload.flatMap({ localWorkload(of: $0) }) else {
      // The workload registered after the call began. Service indices still refer to the call's own state.
      var target = SocketAddress(endpoint: endpoint.address, port: endpoint.port).flatMap { latest().inboundTargets.at($0) }
      if target == nil, let network = IPAddress(endpoint.address), PrivateNetworks.at(network) != nil {
        target = latest().inboundTargets.otherPort(endpoint.port, inNetwork: network)
      }
      target?.isNew = true
      target?.service = service
      return target
    }
    var target = inboundTargets.port(endpoint.port, ofLocal: local, at: endpoint.address)
    target.service = service
    target.isAmbiguous = false
    return target
  }

  /// Whether the application gets HTTP/2 for a call to this port of the target's service, or else to its first port.
  @inline(never) func speaksHTTP2(at target: InboundTarget, calledAt port: UInt16) -> Bool {
    let all = target.isNew ? [] : snapshot.localWorkloads[target.localWorkload].versions[target.port] ?? []
    let ofService = all.filter { $0.service == target.service }
    return (ofService.first { $0.servicePort == port } ?? ofService.first)?.isHTTP2 ?? target.protocol.isHTTP2
  }

  /// The target for a request that names one of several services. The peer's claim must not bypass a policy: it counts only for a
  /// service in front of this port, and all their policies apply if the request's host names another.
  func target(_ target: InboundTarget, for head: borrowing RequestHead) -> InboundTarget {
    guard let value = head.headers.value(.meshService), let service = sharedServices[head.headers.copy(value)] else {
      return target
    }
    let shared = snapshot.localWorkloads[target.localWorkload].sharedPorts[target.port] ?? []
    guard service == target.service || shared.contains(service) else { return target }
    var target = target
    target.service = service
    target.isAmbiguous = namesAnotherService(head, than: target)
    return target
  }

  /// Whether a request's host is that of another service with policies in front of the same port.
  func namesAnotherService(_ head: borrowing RequestHead, than target: InboundTarget) -> Bool {
    guard !target.isNew, policies[target.localWorkload]?.areForAll == false,
      let shared = snapshot.localWorkloads[target.localWorkload].sharedPorts[target.port]
    else { return false }
    let host = head.headers.text(head.host)
    func isNamed(_ index: Int) -> Bool {
      let service = snapshot.services[index]
      return service.host == host || service.host.hasPrefix(host + ".") || service.addresses.contains(host)
    }
    return target.service.map(isNamed) != true && shared.contains(where: isNamed)
  }

  /// The target of a Sidecar ingress listener; nil if the port is not one, or has been removed.
  func ownTarget(of port: ListeningPort) -> InboundTarget? {
    guard let listener = port.own, snapshot.localWorkloads.indices.contains(port.localWorkload) else { return nil }
    return ownTarget(of: listener, localWorkload: port.localWorkload)
  }

  func ownTarget(of listener: WorkloadListener, localWorkload: Int) -> InboundTarget? {
    guard case .inbound(let speaks, let cluster, _) = listener.role, snapshot.inbound.indices.contains(cluster),
      let endpoint = snapshot.inbound[cluster].endpoints.first
    else { return nil }
    let service = snapshot.inbound[cluster].service
    return InboundTarget(
      localWorkload: localWorkload, port: listener.port, service: service, protocol: speaks, declared: speaks,
      endpoint: inboundTargets.poolKey(endpoint.address, endpoint.port, ofLocal: localWorkload), cluster: cluster,
      isAmbiguous: snapshot.localWorkloads[localWorkload].sharedPorts.values.contains { $0.first == service },
      isLegacyHTTP: inboundTargets.isLegacyHTTP(ofLocal: localWorkload))
  }

  /// The port of the workload that a mesh connection was made for; nil when the authority names another address or port.
  func tunnelTarget(_ asked: InboundTarget, host: [UInt8], port: UInt16) -> InboundTarget? {
    guard snapshot.localWorkloads.indices.contains(asked.localWorkload) else { return nil }
    let workload = snapshot.localWorkloads[asked.localWorkload]
    guard workload.address.utf8.elementsEqual(host) || Self.mayBeOtherNumber(host, of: workload),
      snapshot.workloads.indices.contains(workload.workload)
    else { return nil }
    let facts = snapshot.workloads[workload.workload]
    return inboundTarget(serverName: Array("\(port).\(facts.name).\(facts.namespace).workload.mesh".utf8))
  }

  /// Each process numbers the private networks anew, so during a reload a caller may know the other process's loopback address.
  private static func mayBeOtherNumber(_ host: [UInt8], of workload: LocalWorkload) -> Bool {
    IPAddress(workload.address).flatMap(PrivateNetworks.at) != nil
      && IPAddress(String(decoding: host, as: UTF8.self))?.isLoopback == true
  }

  /// The port of a workload of this node by its own address, or by the name of a service that it stands behind.
  func tunnelTarget(host: [UInt8], port: UInt16) -> InboundTarget? {
    let name = String(decoding: host, as: UTF8.self)
    let address = IPAddress(name)
    for local in snapshot.localWorkloads where snapshot.workloads.indices.contains(local.workload) {
      let facts = snapshot.workloads[local.workload]
      func target(_ port: UInt16) -> InboundTarget? {
        inboundTarget(serverName: Array("\(port).\(facts.name).\(facts.namespace).workload.mesh".utf8))
      }
      if let address {
        if IPAddress(local.address) == address, let found = target(port) { return found }
        continue
      }
      for (written, service) in zip(local.ports, local.services) where written.servicePort == port {
        guard let service, snapshot.services.indices.contains(service), snapshot.services[service].host == name else {
          continue
        }
        return target(written.port)
      }
    }
    return nil
  }

  /// The workload's port that a captured inbound connection is for. It is found by the container's network, else by the
  /// workload known to own the port, else by the called address or just its port.
  func capturedTarget(of caller: DownstreamConnectionInfo) -> InboundTarget? {
    guard let port = caller.localAddress.port, let listening = caller.port.address.ip else { return nil }
    if caller.port.isInContainer {
      return inboundTargets.at(.ip(listening, port: port)) ?? inboundTargets.otherPort(port, inNetwork: listening)
    }
    if let owner = caller.portOwner {
      return localWorkload(key: owner).flatMap { index in
        inboundTargets.otherPort(port, ofLocal: index).map { _ in inboundTargets.port(port, ofLocal: index, at: "") }
      }
    }
    return inboundTargets.at(caller.localAddress) ?? inboundTargets.byPort[port] ?? inboundTargets.onLoopback(port: port)
  }
}
