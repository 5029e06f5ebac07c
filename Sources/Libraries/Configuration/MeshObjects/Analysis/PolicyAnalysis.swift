import Primitives
import SnapshotModel

/// Checks Sidecars, Telemetry objects, security policies, EnvoyFilters and objects' status conditions.
enum PolicyAnalysis {
  static let analyzers = [
    Analyzer("sidecar.SelectorAnalyzer", "Sidecars that contradict each other or select nothing", .workloads, sidecars),
    Analyzer("telemetry.SelectorAnalyzer", "Telemetries that overlap or select nothing", .workloads, telemetrySelectors),
    Analyzer("telemetry.DefaultSelectorAnalyzer", "several Telemetries for a whole namespace", telemetryDefaults),
    Analyzer("telemetry.ProviderAnalyzer", "providers that nobody defines, and logs without any", telemetryProviders),
    Analyzer("telemetry.LightstepAnalyzer", "traces for a provider of the deprecated kind lightstep", lightstepProviders),
    Analyzer("k8sgateway.SelectorAnalyzer", "selectors that have no effect on Gateway API gateways", .workloads, selectors),
    Analyzer("authn.BlockedCIDRsAnalyzer", "key sets that may be fetched from anywhere", .kubernetes, blockedAddresses),
    Analyzer("conditions.ConditionAnalyzer", "conditions that say something is wrong", conditions),
    Analyzer("deprecation.FieldAnalyzer", "deprecated fields", deprecated),
    Analyzer("envoyfilter.EnvoyPatchAnalyzer", "patches that depend on others' order or do nothing", patches),
    Analyzer("multicluster.MeshNetworksAnalyzer", "networks of registries that nobody knows", networks),
  ]

  // MARK: Selectors

  @Sendable private static func sidecars(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let selectors = input.all("Sidecar").map { ($0, $0.spec["workloadSelector"]["labels"].textMap) }
    let unselected = Dictionary(grouping: selectors.filter(\.1.isEmpty).map(\.0), by: \.namespace)
    for (pod, sidecars) in byPod(selectors, at: .spec / "workloadSelector", input, &report) {
      let isAmbient = pod.annotations["ambient.istio.io/redirection"] == "enabled"
      for sidecar in sidecars {
        if isAmbient {
          report.add(Code.ineffectivePolicy, sidecar, "the workloads it selects are in ambient mode, where it does nothing")
        } else if sidecars.count > 1 {
          let names = sidecars.map(\.name).sorted().joined(separator: ", ")
          report.add(Code.conflictingSidecarSelectors, sidecar, "\(names) all select \(pod.fullName)")
        }
      }
    }
    for (namespace, sidecars) in unselected.sorted(by: { $0.key < $1.key }) {
      let isAmbient = input.find("Namespace", namespace, from: "").map(isAmbient) ?? false
      for sidecar in sidecars {
        if isAmbient {
          report.add(Code.ineffectivePolicy, sidecar, "the namespace is in ambient mode, where it does nothing")
        } else if sidecars.count > 1 {
          let names = sidecars.map(\.name).sorted().joined(separator: ", ")
          report.add(Code.severalSidecarsWithoutSelector, sidecar, "\(names) are all for the whole namespace \(namespace)")
        }
      }
    }
  }

  /// Maps each pod to the policies that select it, and reports policies that select no pod.
  private static func byPod(
    _ policies: [(policy: AnalyzedResource, selector: [String: String])], at path: FieldPath, _ input: AnalysisInput,
    _ report: inout AnalysisReport
  ) -> [(pod: AnalyzedResource, policies: [AnalyzedResource])] {
    var byPod: [(pod: AnalyzedResource, policies: [AnalyzedResource])] = input.pods.map { ($0, []) }
    for (policy, selector) in policies where !selector.isEmpty {
      let chosen = byPod.indices.filter {
        byPod[$0].pod.namespace == policy.namespace && Labels.match(selector, byPod[$0].pod.labels)
      }
      for index in chosen { byPod[index].policies.append(policy) }
      guard chosen.isEmpty else { continue }
      report.add(
        Code.referenceNotFound, policy, at: path,
        "no workload of its namespace has the labels \(GatewayAnalysis.text(selector))")
    }
    return byPod
  }

  private static func isAmbient(_ namespace: AnalyzedResource) -> Bool {
    let labels = namespace.labels
    guard labels[InjectionAnalysis.injectionLabel] != "enabled", (labels["istio.io/rev"] ?? "").isEmpty else { return false }
    return labels["istio.io/dataplane-mode"] == "ambient"
  }

  @Sendable private static func telemetrySelectors(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let selectors = input.all("Telemetry").map { ($0, $0.spec["selector"]["matchLabels"].textMap) }
    for (pod, telemetries) in byPod(selectors, at: .spec / "selector", input, &report) where telemetries.count > 1 {
      let names = telemetries.map(\.name).sorted().joined(separator: ", ")
      for telemetry in telemetries {
        report.add(Code.conflictingTelemetrySelectors, telemetry, at: .spec / "selector", "\(names) all select \(pod.fullName)")
      }
    }
  }

  @Sendable private static func telemetryDefaults(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let all = input.all("Telemetry").filter { telemetry in
      !["selector", "targetRef", "targetRefs"].contains { telemetry.spec[$0].exists }
    }
    for telemetry in all {
      let same = all.filter { $0.namespace == telemetry.namespace }
      guard same.count > 1 else { continue }
      let names = same.map(\.name).sorted().joined(separator: ", ")
      report.add(
        Code.severalTelemetriesWithoutSelector, telemetry, "\(names) are all for the whole namespace \(telemetry.namespace)")
    }
  }

  @Sendable private static func telemetryProviders(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    for telemetry in input.all("Telemetry") { unknownProviders(of: telemetry, input, &report) }
    guard input.meshConfig["defaultProviders"]["accessLogging"].items.isEmpty else { return }
    for telemetry in input.all("Telemetry") {
      for (index, item) in telemetry.spec["accessLogging"].items.enumerated() {
        if item["disabled"].isTrue || !item["providers"].items.isEmpty { continue }
        report.add(
          Code.invalidTelemetryProvider, telemetry, at: (.spec / "accessLogging")[index],
          "it names no provider and the mesh has none by default: it is only for those that other entries name")
      }
    }
  }

  /// Providers can be checked only if the mesh's settings are known.
  private static func unknownProviders(of telemetry: AnalyzedResource, _ input: AnalysisInput, _ report: inout AnalysisReport) {
    guard input.meshConfig.node != nil || input.nodesOpenPorts else { return }
    let written = input.meshConfig["extensionProviders"].items.compactMap { $0["name"].text }
    let known = written + TelemetryDefaults().providers.keys
    for field in ["tracing", "metrics", "accessLogging"] {
      for (index, item) in telemetry.spec[field].items.enumerated() {
        for (position, provider) in item["providers"].items.enumerated() {
          guard let name = provider["name"].text, !known.contains(where: { $0.lowercased() == name.lowercased() }) else {
            continue
          }
          let advice = Spelling.nearest(to: name, among: known).map { "; did you mean \($0)?" } ?? ""
          report.add(
            Code.invalidTelemetryProvider, telemetry, at: (((.spec / field)[index] / "providers")[position]) / "name",
            "there is no provider '\(name.prefix(80))' in the mesh's extensionProviders\(advice)")
        }
      }
    }
  }

  @Sendable private static func lightstepProviders(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let providers = input.meshConfig["extensionProviders"].items.filter { $0["lightstep"].exists }.compactMap {
      $0["name"].text
    }
    if providers.isEmpty { return }
    for telemetry in input.all("Telemetry") {
      for (index, item) in telemetry.spec["tracing"].items.enumerated() {
        for (position, provider) in item["providers"].items.enumerated() {
          guard let name = provider["name"].text, providers.contains(name) else { continue }
          report.add(
            Code.deprecated, telemetry, at: ((.spec / "tracing")[index] / "providers")[position] / "name",
            "the provider '\(name)' is of the deprecated kind lightstep: use opentelemetry")
        }
      }
    }
  }

  @Sendable private static func selectors(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    for kind in ["AuthorizationPolicy", "RequestAuthentication", "Telemetry", "WasmPlugin"] {
      for policy in input.all(kind) where policy.targets.isEmpty && policy.spec["selector"].exists {
        let selector = policy.spec["selector"]["matchLabels"].textMap
        for pod in input.pods where pod.namespace == policy.namespace && Labels.match(selector, pod.labels) {
          guard let gateway = pod.labels[GatewayLabels.gatewayName], !GatewayLabels.isNamed(pod.labels) else { continue }
          report.add(
            Code.ineffectiveSelector, policy, at: .spec / "selector",
            "selectors do nothing at the Gateway API gateway \(gateway): use targetRefs")
        }
      }
    }
  }

  @Sendable private static func blockedAddresses(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let rules = input.all("RequestAuthentication").count
    guard rules > 0 else { return }
    for deployment in input.all("Deployment") where deployment.labels["app"] == "istiod" {
      let variables = deployment.spec["template"]["spec"]["containers"].items.flatMap { $0["env"].items }
      let isRestricted = variables.contains { variable in
        variable["name"].text == "BLOCKED_CIDRS_IN_JWKS_URIS" && !(variable["value"].text ?? "").isEmpty
      }
      if isRestricted { continue }
      report.add(
        Code.unrestrictedKeyFetch, deployment,
        "key sets of \(rules) RequestAuthentication objects may be fetched from any address: set BLOCKED_CIDRS_IN_JWKS_URIS")
    }
  }

  // MARK: Conditions and fields

  @Sendable private static func conditions(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let waypoint: Set<String> = ["istio.io/WaypointBound"]
    let attached: Set<String> = ["Accepted", "Programmed", "ResolvedRefs"]
    let watched: [(AnalyzedKind, Set<String>)] = [
      (.named("Service"), waypoint), (.named("ServiceEntry"), waypoint), (.named("WorkloadEntry"), waypoint),
      (.named("AuthorizationPolicy"), ["ZtunnelAccepted", "WaypointAccepted"]), (.kubernetesGateway, attached),
      (.named("HTTPRoute"), attached), (.named("GRPCRoute"), attached),
    ]
    for (kind, types) in watched {
      for resource in input.all(kind) {
        let parents = resource.status["parents"].items.flatMap { $0["conditions"].items }
        for condition in resource.status["conditions"].items + parents {
          let type = condition["type"].text ?? ""
          let reason = condition["reason"].text ?? ""
          let isPartial =
            kind == .named("AuthorizationPolicy") && type == "WaypointAccepted" && reason == "PartiallyInvalid"
          let isNegative = types.contains(type) && condition["status"].text?.lowercased() == "false"
          guard isNegative || isPartial else { continue }
          report.add(
            Code.negativeCondition, resource, at: .root / "status",
            "the condition \(type) says \(reason): \(condition["message"].text ?? "")")
        }
      }
    }
  }

  @Sendable private static func deprecated(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    for service in input.all("VirtualService") {
      for (index, rule) in service.spec["http"].items.enumerated() {
        guard (rule["fault"]["delay"]["percent"].number ?? 0) > 0 else { continue }
        report.add(
          Code.deprecated, service, at: (.spec / "http")[index] / "fault" / "delay" / "percent",
          "fault.delay.percent is deprecated: use percentage")
      }
    }
    for sidecar in input.all("Sidecar") where sidecar.spec["outboundTrafficPolicy"]["egressProxy"].exists {
      report.add(
        Code.deprecated, sidecar, at: .spec / "outboundTrafficPolicy" / "egressProxy",
        "outboundTrafficPolicy.egressProxy is ignored")
    }
  }

  // MARK: EnvoyFilter and networks

  /// Reports operations that do not do what they seem to on their `applyTo`, and patches without a priority whose place depends
  /// on other filters.
  @Sendable private static func patches(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    /// The names defined by version-specific patches, across all objects.
    var versioned: Set<String> = []
    for filter in input.all("EnvoyFilter") {
      let hasPriority = (filter.spec["priority"].number ?? 0) != 0
      for (index, item) in filter.spec["configPatches"].items.enumerated() {
        guard item["patch"].exists else { break }
        let path = (FieldPath.spec / "configPatches")[index] / "patch"
        let place = item["applyTo"].text ?? ""
        let name = patchedName(item)
        func reportRelativeOperation() {
          if hasPriority { return }
          let message: String = versioned.contains(name) ? Code.relativeOperationWithVersion : Code.relativeOperation
          report.add(
            message, filter, at: path,
            "where the patch goes depends on other filters: set a priority, or use INSERT_FIRST or ADD")
        }
        let isRoute = place == "ROUTE_CONFIGURATION" || place == "HTTP_ROUTE"
        switch item["patch"]["operation"].text {
        case "ADD" where place == "HTTP_ROUTE":
          report.add(
            Code.addUsedWrongly, filter, at: path,
            "ADD puts a route last, where it gets only requests that no other route matches: use INSERT_FIRST or INSERT_BEFORE")
        case "ADD" where isRoute:
          report.add(Code.addUsedWrongly, filter, at: path, "ADD does nothing on \(place)")
        case "REMOVE" where isRoute:
          report.add(Code.removeUsedWrongly, filter, at: path, "REMOVE does nothing on \(place)")
        case "REPLACE" where !["NETWORK_FILTER", "HTTP_FILTER", "VIRTUAL_HOST"].contains(place):
          report.add(Code.replaceUsedWrongly, filter, at: path, "REPLACE does nothing on \(place)")
        case "REMOVE", "REPLACE", "INSERT_BEFORE", "INSERT_AFTER": reportRelativeOperation()
        default: break
        }
        if !(item["match"]["proxy"]["proxyVersion"].text ?? "").isEmpty { versioned.insert(name) }
      }
    }
  }

  private static func patchedName(_ patch: DocumentTree) -> String {
    guard patch["patch"]["value"].exists else { return "" }
    return patch["patch"]["value"]["name"].text ?? patch["match"]["listener"]["filterChain"]["filter"]["name"].text ?? ""
  }

  @Sendable private static func networks(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    var known: Set<String> = ["Mock", "Kubernetes", "External"]
    for secret in input.all("Secret") where secret.labels["istio/multiCluster"] == "true" {
      known.formUnion(secret.root["data"].entries.map(\.key))
    }
    guard let node = input.meshNetworks.node,
      let resource = AnalyzedResource(meshNetworks: node, namespace: input.rootNamespace)
    else { return }
    for (network, value) in input.meshNetworks["networks"].entries {
      for (index, endpoint) in value["endpoints"].items.enumerated() {
        guard let registry = endpoint["fromRegistry"].text, !known.contains(registry) else { continue }
        report.add(
          Code.unknownNetworkRegistry, resource, at: (.root / "networks" / network / "endpoints")[index],
          "the network \(network) names the registry '\(registry)', which nobody knows")
      }
    }
  }
}
