import MeshObjects
import Primitives
import SnapshotModel

/// Decides which additional ports a node opens for its workloads (Istio, Sidecar).
///
/// Most Sidecar listeners need no socket, because the traffic that Istio would capture for them arrives at the workload's
/// outbound port or the mesh port. A listener gets its own socket only if clients connect to its address: with
/// `captureMode: NONE`, with `bind`, or for an `ingress` with `tls`.
struct WorkloadListeners {
  @Shared var settings: MeshSettings
  private(set) var findings: [Finding] = []
  /// The workload that owns each listener address. Two workloads on a node cannot share one.
  private var taken: [String: String] = [:]

  init(settings: MeshSettings) { self.settings = settings }

  /// Returns the dedicated listeners from the `egress` entries of a client's Sidecar.
  func egress(
    of client: LocalClient, sidecar: Sidecar?, tables: [RouteTable], tcp: [TCPRouteTable]
  ) -> [WorkloadListener] {
    client.egress.compactMap { own in
      guard let egress = sidecar.flatMap({ $0.egress.indices.contains(own.egress) ? $0.egress[own.egress] : nil }),
        let port = egress.port, tables.indices.contains(own.table), tcp.indices.contains(own.table)
      else { return nil }
      let host = tcp[own.table].port(port.number)?.services.first?.host
      let role: WorkloadListener.Role?
      switch egress.speaks(tables[own.table]) {
      case .proxy: role = .proxy(table: own.table)
      case .http: role = .http(table: own.table)
      case .tls: role = .tls(table: own.table)
      case .opaque: role = host.map { .tcp(table: own.table, host: $0) }
      }
      return role.map { WorkloadListener(bind: egress.bind ?? loopback, port: port.number, role: $0) }
    }
  }

  /// The loopback address for this node's private listeners. Nodes on the same machine each have their own.
  private var loopback: String {
    let own = settings.localAddress
    if own.hasPrefix("127.") { return own }
    return own.utf8.contains(ASCII.colon) ? "::1" : "127.0.0.1"
  }

  /// Returns the listeners to open. One whose address belongs to another workload is skipped and reported.
  mutating func claim(_ listeners: [WorkloadListener], for workload: String) -> [WorkloadListener] {
    listeners.filter { listener in
      let address = "\(listener.bind) \(listener.port)"
      guard let owner = taken[address] else {
        taken[address] = workload
        return true
      }
      findings.append(
        Finding(
          severity: .warning, code: Finding.Code.notEnforced, object: "workload \(workload)", path: .spec,
          reason:
            "accepted, not enforced: its Sidecar's listener at \(AddressForm.hostPort(listener.bind, listener.port)) is open for \(owner)",
          hint: "bind another address or port"))
      return false
    }
  }
}

extension Sidecar.Egress {
  /// Whether the entry covers all ports of its hosts: it has no port, is a proxy, or is a Unix socket (Istio, Sidecar).
  var isForEveryPort: Bool { port.map { $0.number == 0 || $0.protocol == Sidecar.Port.proxy } ?? true }

  /// Whether this Sidecar entry needs a dedicated listening socket.
  var opensListener: Bool { port != nil && !isUDP && (bind != nil || captureMode == .none) }

  fileprivate enum Speech { case proxy, http, tls, opaque }

  /// The listener's protocol. If none is declared, it is HTTP when any of its hosts uses HTTP.
  fileprivate func speaks(_ table: RouteTable) -> Speech {
    guard let port else { return .opaque }
    switch port.protocol {
    case Sidecar.Port.proxy: return .proxy
    case "HTTP", "HTTP2", "GRPC", "GRPC-WEB": return port.number == 0 ? .proxy : .http
    case "TLS", "HTTPS": return .tls
    case "":
      if port.number == 0 { return .proxy }
      return table.ports.contains { $0.port == port.number } ? .http : .opaque
    default: return .opaque
    }
  }
}
