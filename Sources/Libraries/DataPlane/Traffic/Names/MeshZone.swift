import Primitives
import SnapshotModel

/// The mesh's answer to a DNS question.
public enum NameAnswer: Hashable, Sendable {
  /// Empty if the name exists but has no records of that type.
  case records([DNSRecord])
  /// CNAMEs that end at a name outside the mesh.
  case alias([DNSRecord], target: String)
  /// NXDOMAIN
  case unknown
  /// Aliases that lead to each other.
  case loop
  /// The query must be forwarded to the upstream name servers.
  case elsewhere
}

/// The DNS records that one workload sees (Kubernetes, DNS-based service discovery 1.1.0; Istio, DNS proxying).
public struct MeshZone: Sendable {
  private let routes: TCPRouteTable
  private let snapshot: MeshSnapshot
  private let client: MeshNames.Client?
  private var names: MeshNames { snapshot.names }
  private var domain: String { snapshot.settings.domain }

  private static let schemaVersion = "1.1.0"

  /// - Parameter table: an index into the snapshot's `tcp`; without one, no service is known.
  public init(table: Int?, in snapshot: MeshSnapshot) {
    self.snapshot = snapshot
    routes = table.flatMap { snapshot.tcp.indices.contains($0) ? snapshot.tcp[$0] : nil } ?? TCPRouteTable()
    client = table.flatMap { snapshot.names.clients[$0] }
  }

  /// - Parameter searchDomains: resolvers try a short name in these before they try it as it is.
  public func answer(to name: String, _ kind: DNSRecord.Kind, searchDomains: [String] = []) -> NameAnswer {
    answer(to: name, kind, shortened: searchDomains.compactMap { name.without(domain: $0) }, aliases: 0)
  }

  /// Answers from the first of `name` and its shortened forms that the mesh knows, or else from a wildcard ServiceEntry. Any
  /// other name is unknown if it lies in the mesh's zone or can only mean a service, and goes upstream if not.
  ///
  /// - Parameters:
  ///   - shortened: the name without each search domain that it ends in.
  ///   - aliases: the number of CNAMEs followed so far.
  private func answer(to name: String, _ kind: DNSRecord.Kind, shortened: [String], aliases: Int) -> NameAnswer {
    for candidate in [name] + shortened {
      guard let node = node(candidate, kind) else { continue }
      var isShortenedOutside: Bool { candidate != name && !isInZone(candidate) }
      // For a name outside the mesh's domain, mail, key and similar records still come from the upstream servers.
      let isShared = !isInZone(name) && (node.isOutside || isShortenedOutside)
      if let target = node.alias, kind.leadsToAddresses || kind == .cname || !isShared {
        return follow(target, kind, aliases: aliases)
      }
      let records = node.records.filter { $0.kind == kind || kind == .any }
      if records.isEmpty, isShared, !kind.leadsToAddresses { return .elsewhere }
      return node.exists ? .records(records) : .unknown
    }
    if shortened.contains(where: isInZone) { return .unknown }
    if let covering = ([name] + shortened).lazy.compactMap(wildcard).first, kind.leadsToAddresses || isInZone(name) {
      return .records(Self.records(covering.virtualAddresses).filter { $0.kind == kind || kind == .any })
    }
    if isInZone(name) { return .unknown }
    let isOfService: Bool = ([name] + shortened).contains { MeshNames.isOfService($0, domain: domain) }
    return isOfService && routedService(name) == nil ? .unknown : .elsewhere
  }

  /// The name to look up outside for a client that leaves resolving to its proxy, which is an ExternalName Service's target or
  /// the name itself. Nil if that belongs to the mesh, as a service's short name does on any port.
  public func outsideName(of name: String) -> String? {
    var target: String = name
    for _ in 0..<NameLimits.aliasesMax {
      guard let next = named(target)?.service.externalName else { break }
      target = next
    }
    if MeshNames.isOfService(target, domain: domain) { return nil }
    let isShort: Bool = target.utf8.count { $0 == ASCII.dot } < 2
    return isShort && routedService(target.lowercased()).map { isInZone($0.host) } == true ? nil : target
  }

  private func follow(_ target: String, _ kind: DNSRecord.Kind, aliases: Int) -> NameAnswer {
    let alias = DNSRecord(.cname, name: target, seconds: NameLimits.addressSeconds)
    if kind == .cname || kind == .any { return .records([alias]) }
    guard aliases < NameLimits.aliasesMax else { return .loop }
    switch answer(to: target, kind, shortened: [], aliases: aliases + 1) {
    case .records(let records): return .records([alias] + records.owned(by: target))
    case .alias(let records, let last): return .alias([alias] + records.owned(by: target), target: last)
    case .elsewhere: return .alias([alias], target: target)
    case let other: return other
    }
  }

  private func isInZone(_ name: String) -> Bool {
    if name == domain || name.without(domain: domain) != nil { return true }
    return names.hasClusterSet && name.without(domain: ExportedService.domain) != nil
  }

  // MARK: Names

  /// The mesh's DNS records for one name.
  private struct Node {
    var records: [DNSRecord] = []
    var alias: String?
    var exists = true
    /// Whether the name also exists in upstream DNS.
    var isOutside = false

    /// The name exists only if it has records, since endpoints are in DNS only while they are ready.
    static func ifAny(_ records: [DNSRecord]) -> Node { Node(records: records, exists: !records.isEmpty) }
  }

  private func node(_ name: String, _ kind: DNSRecord.Kind) -> Node? {
    if let address = ReverseName.address(of: name) { return pointer(to: address) }
    guard var found = service(name, kind) else { return port(name) ?? instance(name, kind) ?? fixed(name) }
    // As in Kubernetes, a service's own name stands for all its ports, also those without a name.
    if kind == .srv, found.alias == nil, let host = hostInZone(name) { found.records = locations(ports(of: host), of: host) }
    return found
  }

  /// The records of a service's name: an ExternalName's target, a headless service's endpoints, or else the service's
  /// addresses. The workload's route table (`routed`) and the mesh's DNS data (`listed`) may each know the service.
  private func service(_ name: String, _ kind: DNSRecord.Kind) -> Node? {
    let routed = routedService(name)
    let listed = named(name)
    if let listed, let target = listed.service.externalName {
      if let address = AddressForm.parse(target), routed == nil { return Node(records: Self.records([address])) }
      // A service with ports must resolve to its virtual address, so that the mesh's routes and policies apply.
      let isCarried = routed?.host == listed.host && routed?.address.isEmpty == false && kind.leadsToAddresses
      if !isCarried { return Node(alias: target) }
    }
    guard let routed else {
      return listed.map { endpoints(of: $0.service) ?? Node(records: Self.records($0.service.addresses.parsed)) }
    }
    if let node = names.services[routed.host].flatMap(endpoints) { return node }
    if routed.address.isEmpty { return nil }
    return Node(records: Self.records(routed.virtualAddresses), isOutside: !isInZone(routed.host))
  }

  /// The endpoint records of a headless service; nil for others, or if some endpoint is reachable only by the virtual address.
  private func endpoints(of service: NamedService) -> Node? {
    guard let all = service.instances?.value.all, !all.contains(where: { address(of: $0).isEmpty }) else { return nil }
    return .ifAny(addresses(of: all))
  }

  /// Resolves an SRV name such as `_http._tcp.reviews`.
  private func port(_ name: String) -> Node? {
    guard name.utf8.first == UInt8(ascii: "_") else { return nil }
    let labels = name.split(separator: ".", maxSplits: 2)
    guard labels.count == 3, labels[1].hasPrefix("_") else { return nil }
    let port = String(labels[0].dropFirst())
    let transport = labels[1].dropFirst()
    guard let host = hostInZone(String(labels[2])), !port.isEmpty,
      let found = ports(of: host).first(where: { $0.name == port && $0.transport == transport })
    else { return nil }
    return .ifAny(locations([found], of: host))
  }

  private func hostInZone(_ name: String) -> String? {
    (routedService(name)?.host ?? named(name)?.host).flatMap { isInZone($0) ? $0 : nil }
  }

  /// The SRV records of some ports of a service. Those of a headless Service lead to its instances.
  private func locations(_ ports: [NamedService.Port], of host: String) -> [DNSRecord] {
    guard let service = names.services[host], endpoints(of: service) != nil else {
      return ports.map { DNSRecord(serviceAt: host, port: $0.number, seconds: NameLimits.addressSeconds) }.withoutRepeats
    }
    return locations(ports, of: host, at: service.instances?.value.all ?? [])
  }

  private func locations(_ ports: [NamedService.Port], of host: String, at instances: [ServiceInstance]) -> [DNSRecord] {
    instances.filter(\.isReady).flatMap { instance in
      ports.compactMap { instance.ports[$0.name] }.map {
        DNSRecord(serviceAt: "\(instance.hostname).\(host)", port: $0, seconds: NameLimits.endpointSeconds)
      }
    }.withoutRepeats
  }

  private func ports(of host: String) -> [NamedService.Port] {
    if let named = names.services[host] { return named.ports }
    guard let cluster = routedService(host)?.routes.last?.destinations.first?.cluster,
      let service = snapshot.clusters[cluster].service
    else { return [] }
    return snapshot.services[service].ports.map { NamedService.Port(name: $0.name, transport: "tcp", number: $0.number) }
  }

  /// Resolves the name of a headless service's instance, such as `db-0.db`.
  private func instance(_ name: String, _ kind: DNSRecord.Kind) -> Node? {
    let labels = name.split(separator: ".", maxSplits: 1)
    guard !names.services.isEmpty, labels.count == 2 else { return nil }
    let routed: String? = routedService(String(labels[1]))?.host
    let hosts: [String] = [routed, named(String(labels[1]))?.host].compactMap(\.self)
    guard let host = hosts.first(where: { names.services[$0] != nil }) else { return nil }
    let label = String(labels[0])
    let found = names.services[host]?.instances?.value.all.filter { $0.hostname == label || $0.workload?.name == label } ?? []
    if found.isEmpty { return nil }
    var node: Node = .ifAny(addresses(of: found))
    if kind == .srv, node.exists { node.records = locations(ports(of: host), of: host, at: found) }
    return node
  }

  /// Resolves `dns-version.cluster.local`, and pod names such as `10-0-0-1.default.pod.cluster.local`.
  private func fixed(_ name: String) -> Node? {
    guard let labels = name.without(domain: domain)?.split(separator: ".") else { return nil }
    if labels == ["dns-version"] {
      let text = Array(Self.schemaVersion.utf8)
      return Node(records: [DNSRecord(.txt, seconds: NameLimits.addressSeconds, data: [UInt8(text.count)] + text)])
    }
    guard labels.count == 3, labels[2] == "pod" else { return nil }
    let spellings = [Character("."), ":"].map { mark in String(labels[0].map { $0 == "-" ? mark : $0 }) }
    return spellings.parsed.first.map { Node(records: Self.records([$0])) }
  }

  /// The PTR records of the services and instances at an address. Without any, a virtual address has no name, and a real one is
  /// left to the upstream servers.
  private func pointer(to address: [UInt8]) -> Node? {
    let isVirtual = AddressBlock.virtual.contains { $0.contains(address) }
    var hosts: [String] = []
    // A ServiceEntry's explicit address is a real one, with its own reverse DNS name.
    if let host = AddressForm.text(of: address).flatMap(routedService)?.host, isVirtual || isInZone(host),
      names.services[host]?.instances == nil
    {
      hosts.append(host)
    }
    for (host, service) in names.services where isVisible(service, host) {
      if let instances = service.instances?.value.all {
        hosts += instances.filter { $0.isReady && self.address(of: $0) == address }.map { "\($0.hostname).\(host)" }
      } else if service.addresses.parsed.contains(address) {
        hosts.append(host)
      }
    }
    if hosts.isEmpty { return isVirtual ? Node(exists: false) : nil }
    let records = Set(hosts).sorted().map { DNSRecord(.ptr, name: $0, seconds: NameLimits.endpointSeconds) }
    return Node(records: records, isOutside: !isVirtual)
  }

  /// The ServiceEntry with the most specific wildcard that matches the name, even if it has no addresses.
  private func wildcard(_ name: String) -> TCPService? {
    let bytes = name.utf8
    let dots = bytes.indices.lazy.filter { bytes[$0] == UInt8(ascii: ".") }
    let found = dots.compactMap { routedService("*\(name[$0...])") }.first
    return found?.address.isEmpty == false ? found : nil
  }

  // MARK: Services

  private func routedService(_ name: String) -> TCPService? {
    let bytes = Array(name.utf8)
    for port in routes.ports {
      if let index = port.hosts[bytes], port.services.indices.contains(index) { return port.services[index] }
    }
    return nil
  }

  private func named(_ name: String) -> (host: String, service: NamedService)? {
    guard !names.services.isEmpty, let host = serviceHost(name)?.host, let service = names.services[host],
      isVisible(service, host)
    else { return nil }
    return (host, service)
  }

  private func isVisible(_ service: NamedService, _ host: String) -> Bool {
    guard let client, service.exportTo.contains("*") || service.exportTo.contains(client.namespace) else { return false }
    return client.sees?(host, service.namespace) ?? true
  }

  /// The host that `reviews`, `reviews.default` or `reviews.default.svc` stands for.
  private func serviceHost(_ name: String) -> (host: String, namespace: String)? {
    let inZone = name.without(domain: domain)
    let labels = (inZone ?? name).split(separator: ".")
    let isShortName: Bool = inZone == nil && (1...2).contains(labels.count)
    let endsInSvc: Bool = labels.count == 3 && labels[2] == "svc"
    guard let client, isShortName || endsInSvc else { return nil }
    let namespace = labels.count == 1 ? client.namespace : String(labels[1])
    return ("\(labels[0]).\(namespace).svc.\(domain)", namespace)
  }

  private func address(of instance: ServiceInstance) -> [UInt8] { names.virtualAddress(of: instance) ?? instance.address }

  private func addresses(of instances: [ServiceInstance]) -> [DNSRecord] {
    let ready = instances.filter(\.isReady).map(address).filter { !$0.isEmpty }
    return ready.map { DNSRecord(address: $0, seconds: NameLimits.endpointSeconds) }.withoutRepeats
  }

  private static func records(_ addresses: [[UInt8]]) -> [DNSRecord] {
    addresses.map { DNSRecord(address: $0, seconds: NameLimits.addressSeconds) }
  }
}

/// The names below `in-addr.arpa` and `ip6.arpa` that stand for whole addresses.
private enum ReverseName {
  static func address(of name: String) -> [UInt8]? {
    if let labels = name.without(domain: "in-addr.arpa")?.split(separator: "."), labels.count == 4 {
      return AddressForm.parse(labels.reversed().joined(separator: "."))
    }
    guard let labels = name.without(domain: "ip6.arpa")?.utf8.split(separator: UInt8(ascii: ".")) else { return nil }
    let digits = labels.reversed().compactMap { $0.count == 1 ? $0.first.flatMap(ASCII.hexValue) : nil }
    guard labels.count == 32, digits.count == 32 else { return nil }
    return (0..<16).map { digits[2 * $0] << 4 | digits[2 * $0 + 1] }
  }
}

extension MeshNames {
  /// nil where the instance needs none, or has none yet.
  func virtualAddress(of instance: ServiceInstance) -> [UInt8]? {
    instance.addressHost.flatMap { unclaimed[$0] }.flatMap { AddressForm.parse($0) }
  }
}

extension String {
  /// Strips the domain: `db.shop.lan` without `shop.lan` is `db`. Nil for a name outside the domain.
  fileprivate func without(domain: String) -> String? {
    let rest = utf8.dropLast(domain.utf8.count)
    guard rest.count > 1, rest.last == UInt8(ascii: "."), utf8.suffix(domain.utf8.count).elementsEqual(domain.utf8)
    else { return nil }
    return String(decoding: rest.dropLast(), as: UTF8.self)
  }
}

extension [String] {
  fileprivate var parsed: [[UInt8]] { compactMap { AddressForm.parse($0) } }
}

extension [DNSRecord] {
  /// The records with `name` as their owner, as they appear after a CNAME that points to it.
  public func owned(by name: String) -> [DNSRecord] {
    map { record in
      var record = record
      record.owner = record.owner ?? name
      return record
    }
  }

  fileprivate var withoutRepeats: [DNSRecord] {
    var seen: Set<DNSRecord> = []
    return filter { seen.insert($0).inserted }
  }
}

extension TCPService {
  fileprivate var virtualAddresses: [[UInt8]] { allAddresses.isEmpty ? [address] : allAddresses.parsed }
}
