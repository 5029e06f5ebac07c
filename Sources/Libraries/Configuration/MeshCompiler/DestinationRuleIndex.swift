import MeshObjects
import Primitives

/// DestinationRules by namespace and host, merged as Istio merges them (Istio, DestinationRule).
struct DestinationRuleIndex: Sendable {
  private struct Place: Hashable {
    let namespace: String
    let host: String
  }

  /// The rules for one host in one namespace, in the order they apply.
  private struct Group {
    /// The DestinationRules that are merged, oldest first.
    let objects: [VersionedObject]
    let rules: [Merged]
    let clientLabelKeys: Set<String>
    let findings: [Finding]

    var isSpecial: Bool { !clientLabelKeys.isEmpty || !findings.isEmpty || rules.contains(where: \.usesCredentials) }

    func singledOut(in place: Place) -> [String] { [place.namespace] + rules.flatMap(\.exportTo.namedNamespaces) }
  }

  @Shared private var settings: MeshSettings
  private var groups: [Place: Group] = [:]
  private var places: [ObjectKey: Place] = [:]
  private var byNamespace: [String: HostIndex<[Merged]>] = [:]
  /// The groups that depend on client labels or Secrets, or that have findings.
  private var special: [Place: Group] = [:]
  /// The namespaces that have rules, which outrank others for their own clients, or that rules are exported to.
  private(set) var singledOut = CountedSet<String>()

  init(settings: MeshSettings) { self.settings = settings }

  /// Keys of the labels that decide whether a rule applies to a client, or how.
  var clientLabelKeys: Set<String> { special.values.reduce(into: []) { $0.formUnion($1.clientLabelKeys) } }
  var findings: [Finding] {
    special.values.filter { !$0.findings.isEmpty }.sorted { VersionedObject.isOlder($0.objects[0], $1.objects[0]) }
      .flatMap(\.findings)
  }

  /// Hosts and wildcards whose rules name a Secret.
  var hostsWithCredentials: Set<String> {
    Set(special.filter { $0.value.rules.contains(where: \.usesCredentials) }.map(\.key.host))
  }

  private var rootNamespace: String { settings.rootNamespace }

  /// Applies the changed objects, and returns the hosts and wildcards whose rules have changed.
  mutating func update(_ changed: Set<ObjectKey>, _ objects: ConfigStore) -> Set<String> {
    // The objects of each affected group, as they are after the change.
    var members: [Place: [VersionedObject]] = [:]
    for key in changed {
      if let place = places.removeValue(forKey: key) {
        members[place, default: groups[place]?.objects ?? []].removeAll { $0.stored.key == key }
      }
      guard let held = objects[key], case .destinationRule(let rule) = held.stored.object.spec else { continue }
      let host = HostName.resolve(rule.host, namespace: key.namespace, domain: settings.domain)
      let place = Place(namespace: key.namespace, host: host)
      places[key] = place
      members[place, default: groups[place]?.objects ?? []].append(held)
    }
    for (place, found) in members {
      let group = found.isEmpty ? nil : group(found.sorted(by: VersionedObject.isOlder), host: place.host)
      singledOut.remove(groups[place]?.singledOut(in: place) ?? [])
      singledOut.insert(group?.singledOut(in: place) ?? [])
      groups[place] = group
      special[place] = group.flatMap { $0.isSpecial ? $0 : nil }
      byNamespace[place.namespace, default: HostIndex()][place.host] = group?.rules
    }
    return Set(members.keys.map(\.host))
  }

  /// Merges the DestinationRules of one host and namespace: those with a workload selector first, and then by age.
  private func group(_ objects: [VersionedObject], host: String) -> Group {
    let rules = objects.compactMap { held -> (held: VersionedObject, rule: DestinationRule)? in
      guard case .destinationRule(let rule) = held.stored.object.spec else { return nil }
      return (held, rule)
    }
    let ordered = rules.filter { $0.rule.workloadSelector != nil } + rules.filter { $0.rule.workloadSelector == nil }
    var drafts: [Draft] = []
    var findings: [Finding] = []
    for (held, rule) in ordered {
      let key = held.stored.key
      let draft = Draft(
        name: "\(key.namespace)/\(key.name)", host: host,
        exportTo: Visibility.of(rule, in: key.namespace, isOfTeam: settings.teams.contains(key.namespace), settings.exportTo),
        workloadSelector: rule.workloadSelector, trafficPolicy: rule.trafficPolicy, subsets: rule.subsets)
      findings += Self.add(draft, key, to: &drafts)
    }
    return Group(
      objects: objects, rules: drafts.map(Merged.init),
      clientLabelKeys: rules.reduce(into: []) { $0.formUnion($1.rule.clientLabelKeys) }, findings: findings)
  }

  /// The rule in force for a client calling `host` of a service in `serviceNamespace`. The first level with a match wins.
  func rule(forHost host: String, serviceNamespace: String, client: ClientScope) -> Merged? {
    for place in Visibility.placesOfRules(
      for: client.namespace, serviceNamespace: serviceNamespace, rootNamespace: rootNamespace)
    {
      let found = byNamespace[place.namespace]?.first(covering: host) { rules in
        rules.first { place.admits(exportTo: $0.exportTo, selector: $0.workloadSelector, labels: client.labels) }
      }
      if let found { return found }
    }
    return nil
  }
}

extension DestinationRule {
  fileprivate var clientLabelKeys: [String] {
    let priorities = allBlocks.flatMap { $0.loadBalancer?.locality?.failoverPriority ?? [] }
    return (workloadSelector ?? [:]).keys.sorted() + priorities.map { String($0.prefix { $0 != "=" }) }
  }
}
