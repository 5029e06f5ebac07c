import SnapshotModel

/// The hosts, ports and subsets of a configuration as the clients of each namespace see them.
///
/// It goes by the same rules as the compiler, which are in `Visibility`, and reads only the hosts that it is asked for.
final class ServiceDirectory {
  /// What one object or registration says of a host.
  struct Definition {
    var host: String
    var namespace: String
    var name: String = ""
    var origin: Service.Origin
    var created: UInt64 = .max
    var exportTo: Set<String>
    /// Without those for UDP; nil where nobody tells them.
    var ports: [Int]?
    var udpPorts: [Int] = []
    /// The `workloadSelector` of a ServiceEntry.
    var selector: [String: String] = [:]
    var resolution: String = ""
    var externalName: String?
  }

  /// What a DestinationRule says of subsets.
  struct Rule {
    var namespace: String
    var name: String
    var created: UInt64 = .max
    var exportTo: Set<String>
    var selector: [String: String]?
    var subsets: [String]
  }

  /// Where definitions come from: stored objects, or documents that may be invalid.
  struct Source {
    /// Those that are written for just this host or wildcard.
    let definitions: (String) -> [Definition]
    let rules: (String) -> [Rule]
    /// The hosts that a wildcard covers.
    let hosts: (String) -> [String]
  }

  let domain: String
  let defaults: Visibility.Defaults
  let rootNamespace: String
  private let teams: Set<String>
  private let source: Source
  private var services: [String: [Definition]] = [:]
  private var rulesByHost: [String: [[Rule]]] = [:]

  init(_ source: Source, domain: String, rootNamespace: String, teams: Set<String>, defaults: Visibility.Defaults) {
    self.source = source
    self.domain = domain
    self.rootNamespace = rootNamespace
    self.teams = teams
    self.defaults = defaults
  }

  /// A team is told only of its own services.
  func mayDescribe(_ host: String, to namespace: String) -> Bool {
    TeamReach(namespace, among: teams, domain: domain)?.owns(host) ?? true
  }

  // MARK: Hosts and ports

  /// The services of just this host or wildcard, one for each namespace that defines it.
  func services(named host: String) -> [Definition] {
    if let known = services[host] { return known }
    var all = source.definitions(host).map(withOwnService)
    // Files do not tell which sites there are.
    if all.isEmpty, let whole = ExportedService.wholeHost(of: host) {
      all = services(named: whole).filter { $0.origin == .serviceImport }
    }
    let found = Dictionary(grouping: all, by: \.namespace).sorted { $0.key < $1.key }.map { Self.joined($0.value) }
    services[host] = found
    return found
  }

  /// A name that spans sites has the ports of this site's service too, and is seen by those who see that one.
  private func withOwnService(_ shared: Definition) -> Definition {
    guard shared.origin == .serviceImport, let host = ExportedService.ownHost(of: shared.host, domain: domain),
      host != shared.host,
      let own = services(named: host).first(where: { $0.namespace == shared.namespace && $0.origin != .serviceEntry })
    else { return shared }
    var result = shared
    result.exportTo = own.exportTo
    if let ports = own.ports { result.ports = (ports + (shared.ports ?? [])).removingRepeats() }
    return result
  }

  /// The first definition counts. ServiceEntries that agree with it add their ports, and so do an export and its import.
  private static func joined(_ all: [Definition]) -> Definition {
    let sorted = all.sorted { ($0.origin.rank, $0.created, $0.name) < ($1.origin.rank, $1.created, $1.name) }
    var first = sorted[0]
    for other in sorted.dropFirst()
    where other.origin == first.origin && other.resolution == first.resolution && other.selector == first.selector
      && other.exportTo == first.exportTo
    {
      if let ports = other.ports { first.ports = ((first.ports ?? []) + ports).removingRepeats() }
      first.udpPorts += other.udpPorts
    }
    return first
  }

  /// The service that a client means by a host, which may be another name for a further one.
  func service(named host: String, seenFrom client: String) -> Definition? {
    services(named: host).filter { Visibility.allows($0.exportTo, client) }.min { a, b in
      Visibility.precedence(of: a.origin, in: a.namespace, created: a.created, for: client)
        < Visibility.precedence(of: b.origin, in: b.namespace, created: b.created, for: client)
    }
  }

  /// Where a client's calls to a host end. Without a service, `host` is the name that the client does not see.
  func target(of host: String, seenFrom client: String) -> (host: String, service: Definition?) {
    var host = host
    for _ in 0..<Visibility.aliasDepthMax {
      guard let found = service(named: host, seenFrom: client) else { return (host, nil) }
      guard let next = found.externalName,
        services(named: next).contains(where: {
          $0.origin != .serviceEntry || $0.namespace == found.namespace || !teams.contains($0.namespace)
        })
      else { return (host, found) }
      host = next
    }
    return (host, nil)
  }

  /// The services of a host, and those of the wildcards that cover it.
  func services(covering host: String) -> [Definition] {
    ([host] + HostName.wildcards(covering: host).filter { $0 != host }).flatMap { services(named: $0) }
  }

  /// What Istio's analyzers take a host to mean: any service that covers it and that the object's namespace sees, or one of those
  /// to which the object is exported.
  func candidates(for name: String, from namespace: String, exportTo: [String]) -> [Definition] {
    let host = HostName.resolve(name, namespace: namespace, domain: domain)
    let clients = Visibility.resolve(exportTo, own: namespace, byDefault: ["."]).map { $0 == "*" ? namespace : $0 }
    func seen(_ all: [Definition]) -> [Definition] {
      all.filter { service in clients.contains { Visibility.allows(service.exportTo, $0) } }
    }
    let exact = seen(services(named: host) + (name.lowercased() == host ? [] : services(named: name.lowercased())))
    return exact.isEmpty && !name.isEmpty ? seen(services(covering: host)) : exact
  }

  /// The services that a host or wildcard of a DestinationRule concerns.
  func services(concernedBy host: String) -> [Definition] {
    services(covering: host) + (host.hasPrefix("*") ? source.hosts(host).sorted().flatMap { services(named: $0) } : [])
  }

  /// A service for which a DestinationRule holds at some client.
  func service(ruledBy host: String, in namespace: String, exportTo: [String]) -> Definition? {
    let clients = Visibility.resolve(exportTo, own: namespace, byDefault: defaults.destinationRules)
    return services(concernedBy: host).first { service in
      if Visibility.allows(service.exportTo, namespace) { return true }
      return (namespace == service.namespace || namespace == rootNamespace)
        && service.exportTo.contains { Visibility.allows(clients, $0) }
    }
  }

  // MARK: Subsets

  /// The rules of each pattern that covers a host: the most specific pattern first, and its rules in the order they apply.
  private func rules(covering host: String) -> [[Rule]] {
    if let known = rulesByHost[host] { return known }
    let found = ([host] + HostName.wildcards(covering: host).filter { $0 != host }).map { pattern in
      source.rules(pattern).sorted {
        ($0.selector == nil ? 1 : 0, $0.created, $0.name) < ($1.selector == nil ? 1 : 0, $1.created, $1.name)
      }
    }.filter { !$0.isEmpty }
    rulesByHost[host] = found
    return found
  }

  /// Those that any rule defines, sorted.
  func subsets(of host: String) -> [String] { Set(rules(covering: host).joined().flatMap(\.subsets)).sorted() }

  /// The `workloadSelector`s of a namespace's rules for a host.
  func selectors(ofRulesFor host: String, in namespace: String) -> [[String: String]] {
    rules(covering: host).joined().filter { $0.namespace == namespace }.compactMap(\.selector)
  }

  /// The rule in force for a client, with the subsets of those that are merged into it.
  func rule(for service: Definition, client: String, labels: [String: String]) -> Rule? {
    let patterns = rules(covering: service.host)
    for place in Visibility.placesOfRules(for: client, serviceNamespace: service.namespace, rootNamespace: rootNamespace) {
      for rules in patterns {
        let own = rules.filter { $0.namespace == place.namespace }
        guard var first = own.first(where: { place.admits(exportTo: $0.exportTo, selector: $0.selector, labels: labels) })
        else { continue }
        first.subsets = own.filter { $0.exportTo == first.exportTo && $0.selector == first.selector }.flatMap(\.subsets)
        return first
      }
    }
    return nil
  }
}
