import MeshObjects

/// Which services each client workload sees (Istio, Sidecar).
struct SidecarIndex: Sendable {
  /// The hosts that a Sidecar resource makes visible to one client.
  struct Scope: Sendable {
    let sidecar: Sidecar
    private let clientNamespace: String
    /// The hosts of every `egress` entry, or of only one when compiling that entry's own listener.
    private let hosts: [[Sidecar.Host]]
    /// The hosts of `egress` entries that have a port. Only those hosts are reachable on that port.
    private var byPort: [UInt16: [[Sidecar.Host]]] = [:]
    /// The hosts that are reachable on all other ports.
    private var others: [[Sidecar.Host]] = []

    fileprivate init(_ sidecar: Sidecar, clientNamespace: String, egress: Int?) {
      self.sidecar = sidecar
      self.clientNamespace = clientNamespace
      let soleEntry = egress.flatMap { sidecar.egress.indices.contains($0) ? [sidecar.egress[$0]] : nil }
      hosts = (soleEntry ?? sidecar.egress).map(\.hosts)
      for item in soleEntry ?? sidecar.egress where !item.isUDP {
        if !item.isForEveryPort, let port = item.port {
          byPort[port.number, default: []].append(item.hosts)
        } else if soleEntry != nil || item.port == nil {
          // The hosts of a proxy port or a Unix socket count only for that entry's own listener.
          others.append(item.hosts)
        }
      }
    }

    /// Whether a host of a namespace is visible. Without `egress` everything is.
    func admits(_ host: String, namespace: String) -> Bool {
      hosts.isEmpty || hosts.contains { admits($0, host, namespace) }
    }

    /// Whether the Sidecar imports a host's routes. A wildcard's routes are imported if any host under it is.
    func importsRoutes(for host: String, namespace: String) -> Bool {
      if admits(host, namespace: namespace) { return true }
      guard host.hasPrefix("*") else { return false }
      return hosts.contains { list in list.contains { HostName.covers(host, $0.name) && admits(list, $0.name, namespace) } }
    }

    /// Whether the host is visible on this port.
    func admits(_ host: String, namespace: String, port: UInt16) -> Bool {
      hosts.isEmpty || (byPort[port] ?? others).contains { admits($0, host, namespace) }
    }

    private func admits(_ hosts: [Sidecar.Host], _ host: String, _ namespace: String) -> Bool {
      Visibility.admits(hosts, host: host, of: namespace, client: clientNamespace)
    }
  }

  private struct Item {
    let namespace: String
    let sidecar: Sidecar
    let version: UInt64
  }

  /// Oldest first.
  private let items: [Item]
  private let rootNamespace: String

  /// - Parameter objects: oldest first.
  init(_ objects: [VersionedObject], rootNamespace: String, teams: Set<String> = []) {
    self.rootNamespace = rootNamespace
    items = objects.compactMap { held in
      guard case .sidecar(let sidecar) = held.stored.object.spec else { return nil }
      let namespace = held.stored.key.namespace
      return Item(
        namespace: namespace, sidecar: teams.contains(namespace) ? sidecar.withoutHostPorts : sidecar, version: held.version)
    }
  }

  var isEmpty: Bool { items.isEmpty }
  /// The label keys that any Sidecar's workload selector uses.
  var clientLabelKeys: Set<String> { Set(items.flatMap { ($0.sidecar.workloadSelector ?? [:]).keys }) }

  /// Returns the scope of the client's Sidecar: by selector, else the namespace's, else the mesh's. Nil means unrestricted.
  func scope(of client: ClientScope) -> Scope? {
    chosen(for: client).map { Scope($0.sidecar, clientNamespace: client.namespace, egress: client.egress) }
  }

  /// Whether both indexes select the same Sidecar, or none, for this client.
  func agrees(with other: SidecarIndex, on client: ClientScope) -> Bool {
    chosen(for: client)?.version == other.chosen(for: client)?.version
  }

  private func chosen(for client: ClientScope) -> Item? {
    if items.isEmpty || client.isGateway { return nil }
    func hasNoSelector(_ item: Item) -> Bool { item.sidecar.selects(client.labels) == nil }
    let ofNamespace = items.filter { $0.namespace == client.namespace }
    return ofNamespace.first { $0.sidecar.selects(client.labels) == true }
      ?? ofNamespace.first(where: hasNoSelector)
      ?? items.first { $0.namespace == rootNamespace && hasNoSelector($0) }
  }
}

extension MeshSettings {
  /// Whether a client may call hosts outside the registry.
  func allowsAny(within scope: SidecarIndex.Scope?) -> Bool {
    scope?.sidecar.outboundPolicy.map { $0 == .allowAny } ?? (outboundPolicy == .allowAny)
  }
}
