import Primitives
import SnapshotModel

/// The hosts, ports and subsets of a configuration as the clients of each namespace see them.
///
/// It goes by the same rules as the compiler, which are in `ServiceChoice` and `Visibility`, and reads only the hosts that it is asked for.
final class ServiceDirectory {
  /// The definition of a host by one object or registration.
  struct Definition: ServiceDefinition {
    var host: String
    var namespace: String
    var name: String = ""
    var origin: Service.Origin
    var created: UInt64 = .max
    var exportTo: Set<String>
    /// The ports, excluding UDP ports; nil if they are unknown.
    var ports: [Int]?
    var udpPorts: [Int] = []
    var workloadSelector: [String: String]?
    var resolution: ServiceEntry.Resolution?
    var aliasTarget: String?
  }

  /// The subsets that a DestinationRule defines.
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
    /// Returns the definitions for exactly this host or wildcard.
    let definitions: (String) -> [Definition]
    let rules: (String) -> [Rule]
    /// The hosts that a wildcard covers.
    let hosts: (String) -> [String]
  }

  let domain: String
  let defaults: Visibility.Defaults
  let rootNamespace: String
  let discovered: DiscoveredNamespaces
  private let teams: Set<String>
  private let source: Source
  private var services: [String: [Definition]] = [:]
  private var rulesByHost: [String: [[Rule]]] = [:]

  init(
    _ source: Source, domain: String, rootNamespace: String, teams: Set<String>, defaults: Visibility.Defaults,
    discovered: DiscoveredNamespaces
  ) {
    self.source = source
    self.domain = domain
    self.rootNamespace = rootNamespace
    self.teams = teams
    self.defaults = defaults
    self.discovered = discovered
  }

  /// Findings for a team may mention only its own services.
  func mayDescribe(_ host: String, to namespace: String) -> Bool {
    TeamScope(namespace, among: teams, domain: domain)?.owns(host) ?? true
  }

  // MARK: Hosts and ports

  /// The services of just this host or wildcard, one for each namespace that defines it.
  func services(named host: String) -> [Definition] {
    if let cached = services[host] { return cached }
    var all = source.definitions(host).filter { discovered.contains($0.namespace) }.map(withOwnService)
    // Configuration files alone do not reveal which sites exist.
    if all.isEmpty, let whole = ExportedService.wholeHost(of: host) {
      all = services(named: whole).filter { $0.origin == .serviceImport }
    }
    let found = Dictionary(grouping: all, by: \.namespace).sorted { $0.key < $1.key }.map { Self.joined($0.value) }
    services[host] = found
    return found
  }

  /// A cross-site name also gets the ports and the visibility of this site's own service.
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

  /// The winning definition, with the ports of all definitions that are merged into it.
  private static func joined(_ all: [Definition]) -> Definition {
    let parts = ServiceChoice.merge(all).parts
    var first = parts[0]
    for other in parts.dropFirst() {
      if let ports = other.ports { first.ports = ((first.ports ?? []) + ports).removingRepeats() }
      first.udpPorts += other.udpPorts
    }
    return first
  }

  /// Resolves a host for a client in the namespace `client`. `ServiceChoice.target` explains the result.
  func target(of host: String, seenFrom client: String) -> (host: String, named: Definition?, service: Definition?) {
    ServiceChoice.target(of: host, seenFrom: client, teams: teams, services: services(named:), definition: { $0 })
  }

  /// Reports `discoverySelectors` as the cause if an unknown host belongs to a namespace that they exclude.
  func undiscovered(host: String, toldTo namespace: String, at path: FieldPath) -> UnresolvedReference? {
    guard services(named: host).isEmpty, mayDescribe(host, to: namespace) else { return nil }
    let owners =
      MeshNames.service(ofHost: host, domain: domain).map { [$0.namespace] } ?? source.definitions(host).map(\.namespace)
    return undiscovered(host, in: owners, at: path)
  }

  /// Reports `discoverySelectors` as the cause if they exclude one of the given namespaces.
  func undiscovered(
    _ name: String, in namespaces: [String], as subject: UnresolvedReference.Subject = .hiddenHost, at path: FieldPath
  ) -> UnresolvedReference? {
    namespaces.filter { !discovered.contains($0) }.min().map {
      UnresolvedReference(
        subject: subject, path: path, reason: "\(name) is in the namespace \($0), which discoverySelectors do not select",
        hint: DiscoveredNamespaces.remedy)
    }
  }

  /// The services of a host, and those of the wildcards that cover it.
  func services(covering host: String) -> [Definition] {
    ([host] + HostName.wildcards(covering: host).filter { $0 != host }).flatMap { services(named: $0) }
  }

  /// Resolves a host as Istio's analyzers do: to every matching service that is visible from the object's namespace, or from a
  /// namespace to which the object is exported.
  func candidates(for name: String, from namespace: String, exportTo: [String]) -> [Definition] {
    let host = HostName.resolve(name, namespace: namespace, domain: domain)
    let clients = Visibility.resolve(exportTo, own: namespace, byDefault: ["."]).map { $0 == "*" ? namespace : $0 }
    func seen(_ all: [Definition]) -> [Definition] {
      all.filter { service in clients.contains { Visibility.allows(service.exportTo, $0) } }
    }
    let exact = seen(services(named: host) + (name.lowercased() == host ? [] : services(named: name.lowercased())))
    return exact.isEmpty && !name.isEmpty ? seen(services(covering: host)) : exact
  }

  /// The services that a DestinationRule's host or wildcard matches.
  func services(concernedBy host: String) -> [Definition] {
    services(covering: host) + (host.hasPrefix("*") ? source.hosts(host).sorted().flatMap { services(named: $0) } : [])
  }

  /// Returns a service to which the DestinationRule applies for at least one client.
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
    if let cached = rulesByHost[host] { return cached }
    func selectorsFirst(_ rule: Rule) -> Int { rule.selector == nil ? 1 : 0 }
    let found = ([host] + HostName.wildcards(covering: host).filter { $0 != host }).map { pattern in
      source.rules(pattern).filter { discovered.contains($0.namespace) }.sorted {
        (selectorsFirst($0), $0.created, $0.name) < (selectorsFirst($1), $1.created, $1.name)
      }
    }.filter { !$0.isEmpty }
    rulesByHost[host] = found
    return found
  }

  /// The sorted names of the subsets that any DestinationRule defines for the host.
  func subsets(of host: String) -> [String] { Set(rules(covering: host).joined().flatMap(\.subsets)).sorted() }

  /// The namespaces whose rules define a subset, whether they are discovered or not.
  func namespaces(defining subset: String, of host: String) -> [String] {
    ([host] + HostName.wildcards(covering: host)).flatMap(source.rules).filter { $0.subsets.contains(subset) }.map(\.namespace)
  }

  /// The `workloadSelector`s of a namespace's rules for a host.
  func selectors(ofRulesFor host: String, in namespace: String) -> [[String: String]] {
    rules(covering: host).joined().filter { $0.namespace == namespace }.compactMap(\.selector)
  }

  /// The DestinationRule that applies to a client, including the subsets of the rules merged into it.
  func rule(for service: Definition, client: String, labels: [String: String]) -> Rule? {
    let patterns = rules(covering: service.host)
    for place in Visibility.placesOfRules(for: client, serviceNamespace: service.namespace, rootNamespace: rootNamespace) {
      for rules in patterns {
        let rulesAtPlace = rules.filter { $0.namespace == place.namespace }
        guard
          var first = rulesAtPlace.first(where: { place.admits(exportTo: $0.exportTo, selector: $0.selector, labels: labels) })
        else { continue }
        let mergedRules = rulesAtPlace.filter { $0.exportTo == first.exportTo && $0.selector == first.selector }
        first.subsets = mergedRules.flatMap(\.subsets)
        return first
      }
    }
    return nil
  }
}
