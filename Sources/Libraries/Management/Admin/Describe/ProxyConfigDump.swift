import AdminProtocol
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import Proxy
import SnapshotModel

/// Answers `config`: the listeners, routes, clusters and endpoints of the proxy's snapshot.
struct ProxyConfigDump {
  let settings: NodeSettings
  let snapshots: SnapshotPublisher

  func listenerConfig() async throws -> [ListenerConfigInfo] {
    guard let serving = await snapshots.serving else { return [] }
    let own = settings.hosts.all.flatMap { host in
      [
        ListenerConfigInfo(
          address: host, port: settings.ports.link, kind: "cluster", detail: "links (TCP) and gossip (UDP)"),
        ListenerConfigInfo(address: host, port: settings.ports.metrics, kind: "metrics", detail: "/metrics"),
        ListenerConfigInfo(address: host, port: settings.ports.health, kind: "health", detail: "/healthz/ready"),
      ]
    }
    let traffic = serving.listeners.map { status in
      let info = ListenerInfo(status)
      let address = status.address ?? status.listener.address
      return ListenerConfigInfo(
        address: address.ip?.description ?? "\(address)", port: address.port ?? 0, kind: info.kind,
        detail: status.error.map { "error: \($0)" } ?? info.detail)
    }
    return (own + traffic).sorted { ($0.port, $0.kind) < ($1.port, $1.kind) }
  }

  /// - Parameter showsValues: whether to show the values of the headers and query parameters that routes match.
  func routeConfig(showsValues: Bool = true) async throws -> [RouteConfigInfo] {
    let snapshot = try await snapshots.servedSnapshot(on: settings.name)
    var list: [RouteConfigInfo] = []
    for local in snapshot.localWorkloads where !local.isGateway {
      // A route table keeps its virtual hosts in insertion order.
      list += rows(snapshot.outbound[local.outbound], from: snapshot.workloads[local.workload].name, showsValues)
        .sorted { ($0.port, $0.virtualHost) < ($1.port, $1.virtualHost) }
    }
    for gateway in snapshot.gateways { list += rows(gateway.table, from: "gateway:\(gateway.place.name)", showsValues) }
    return list
  }

  private func rows(_ table: RouteTable, from: String, _ showsValues: Bool) -> [RouteConfigInfo] {
    table.portsOfClients.flatMap { port in
      port.virtualHosts.flatMap { host in
        let domains = port.domains(of: host)
        return (domains.isEmpty ? [] : host.routes).map { route in
          RouteConfigInfo(
            table: from, port: port.port, virtualHost: host.name, domains: domains,
            match: RouteText.match(route, showsValues: showsValues),
            destination: RouteText.destination(route), origin: route.origin?.description ?? "default")
        }
      }
    }
  }

  func clusterConfig() async throws -> [ClusterConfigInfo] {
    let clusters = try await snapshots.servedSnapshot(on: settings.name).clusters
    return clusters.indices.map { index in
      let cluster = clusters.peek(index)
      let host = cluster.host.isEmpty ? cluster.name : cluster.host
      return ClusterConfigInfo(
        host: host, port: cluster.port, subset: cluster.subset ?? "",
        direction: cluster.isUDP ? "outbound-udp" : "outbound",
        discovery: RouteText.discovery(cluster.discovery), loadBalancer: RouteText.algorithm(cluster.loadBalancer.algorithm),
        tls: RouteText.tls(cluster.tls), endpoints: cluster.endpoints.count, destinationRule: cluster.destinationRule ?? "",
        inUse: clusters.ifInUse(index) != nil)
    }
  }

  func endpointConfig() async throws -> [EndpointConfigInfo] {
    let snapshot = try await snapshots.servedSnapshot(on: settings.name)
    return snapshot.clusters.flatMap { cluster in
      cluster.endpoints.map { endpoint in
        let via =
          endpoint.isLocal
          ? "in process"
          : endpoint.mesh.map { "mTLS \($0.site.map { "to site \($0.site)" } ?? AddressForm.hostPort($0.address, $0.port))" }
            ?? "direct"
        return EndpointConfigInfo(
          endpoint: AddressForm.hostPort(endpoint.address, endpoint.port), via: via, status: endpoint.health.rawValue,
          workload: endpoint.workload.map { snapshot.workloads[$0].key } ?? "", cluster: cluster.name, weight: endpoint.weight,
          locality: endpoint.locality.description)
      }
    }
  }
}

extension ListenerInfo {
  init(_ status: ListenerStatus) {
    let address = "\(status.address ?? status.listener.address)"
    let error = status.error.map { "\($0)" }
    switch status.listener.kind {
    case .outbound(let workload): self.init(kind: "outbound", address: address, detail: "calls of \(workload)", error: error)
    case .gateway: self.init(kind: "gateway", address: address, detail: "ingress", error: error)
    case .udpGateway: self.init(kind: "gateway-udp", address: address, detail: "ingress by UDP", error: error)
    case .forward(let workload, let host, let port):
      self.init(kind: "forward", address: address, detail: "\(workload) to \(AddressForm.hostPort(host, port))", error: error)
    case .sidecar(let workload, _, _):
      self.init(kind: "sidecar", address: address, detail: "opened by the Sidecar of \(workload)", error: error)
    case .captured(let workload):
      self.init(kind: "captured", address: address, detail: "connections of \(workload)", error: error)
    case .names(let workload): self.init(kind: "names", address: address, detail: "names for \(workload)", error: error)
    case .capturedInbound: self.init(kind: "inbound", address: address, detail: "plain text to captured ports", error: error)
    case .meshInbound: self.init(kind: "mesh", address: address, detail: "mTLS from other nodes", error: error)
    }
  }
}
