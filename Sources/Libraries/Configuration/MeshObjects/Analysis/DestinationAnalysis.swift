import Primitives
import SnapshotModel

/// DestinationRules and ServiceEntries.
enum DestinationAnalysis {
  static let analyzers = [
    Analyzer("destinationrule.CaCertificateAnalyzer", "TLS to servers whose certificate nothing verifies", authorities),
    Analyzer("destinationrule.PodNotSelectedAnalyzer", "subsets without workloads, rules without hosts", .workloads, subsets),
    Analyzer("serviceentry.ProtocolAddressesAnalyzer", "TCP ports without an address to know them by", addresses),
    Analyzer(
      "serviceentry.ConflictingServiceEntryProtocolAnalyzer", "one host and port with several protocols", protocols),
  ]

  @Sendable private static func authorities(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    for rule in input.all("DestinationRule") {
      let policy = rule.spec["trafficPolicy"]
      // Gateways honour `credentialName` even without a workload selector, which Istio's analyzer does not consider.
      let hasSelector = rule.spec["workloadSelector"].exists || !input.isForIstio
      let host = rule.spec["host"].text ?? ""
      if let mode = unverified(policy["tls"], hasSelector) {
        report.add(
          Code.noVerificationAtDestination, rule, at: .spec / "trafficPolicy" / "tls",
          "TLS mode \(mode) to \(host) has no caCertificates to verify the server with")
      }
      for (index, port) in policy["portLevelSettings"].items.enumerated() {
        guard let mode = unverified(port["tls"], hasSelector) else { continue }
        report.add(
          Code.noVerificationAtPort, rule, at: (.spec / "trafficPolicy" / "portLevelSettings")[index] / "tls",
          "TLS mode \(mode) to \(host) port \(port["port"]["number"].text ?? "") has no caCertificates to verify the server with"
        )
      }
    }
  }

  /// Returns the TLS mode if it has no CA to verify the server. `credentialName` counts only with a workload selector.
  private static func unverified(_ tls: DocumentTree, _ hasSelector: Bool) -> String? {
    guard let mode = tls["mode"].text, mode == "SIMPLE" || mode == "MUTUAL" else { return nil }
    if !(tls["caCertificates"].text ?? "").isEmpty { return nil }
    return hasSelector && !(tls["credentialName"].text ?? "").isEmpty ? nil : mode
  }

  /// Reports DestinationRules whose host does not resolve, and subsets whose labels no workload of the host has.
  @Sendable private static func subsets(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let directory = input.directory
    let written = input.all("ServiceEntry").flatMap { $0.spec["endpoints"].items } + input.all("WorkloadEntry").map(\.spec)
    let workloads = input.pods.map { labels(of: $0, input) } + written.map { $0["labels"].textMap }
    for rule in input.all("DestinationRule") {
      let name = rule.spec["host"].text ?? ""
      let full: String = HostName.resolve(name, namespace: rule.namespace, domain: input.domain)
      let exportTo = rule.spec["exportTo"].texts
      if let problem = directory.problem(ofRuleFor: full, in: rule.namespace, exportTo: exportTo) {
        report.add(problem, of: rule)
        continue
      }
      guard let host = directory.candidates(for: name, from: rule.namespace, exportTo: exportTo).first else { continue }
      guard let candidates = Self.workloads(behind: full, own: workloads, input) else { continue }
      for (index, subset) in rule.spec["subsets"].items.enumerated() {
        let selector = (host.workloadSelector ?? [:]).merging(subset["labels"].textMap) { $1 }
        if candidates.contains(where: { Labels.match(selector, $0) }) { continue }
        report.add(
          Code.subsetSelectsNothing, rule, at: (.spec / "subsets")[index],
          "no workload has the labels of the subset '\(subset["name"].text ?? "")': \(GatewayAnalysis.text(selector))")
      }
    }
  }

  /// The labels of the workloads that may back a host. Nil for a cross-site service that is known only from files.
  ///
  /// A running node lists the workloads of other sites in the status of its ServiceImports.
  private static func workloads(behind host: String, own: [[String: String]], _ input: AnalysisInput) -> [[String: String]]? {
    let ownHost: String = ExportedService.ownHost(of: ExportedService.wholeHost(of: host) ?? host, domain: input.domain) ?? host
    guard let (name, namespace) = MeshNames.service(ofHost: ownHost, domain: input.domain),
      let shared = input.find("ServiceImport", name, from: namespace) ?? input.find("ServiceExport", name, from: namespace)
    else { return ownHost == host ? own : nil }
    guard let site = shared.status["site"].text else { return nil }
    return own.map { $0.merging([RemoteSite.label: site]) { written, _ in written } }
      + shared.status["workloads"].items.map(\.textMap)
  }

  /// A workload's labels with those that follow from its node; an empty locality adds none.
  private static func labels(of pod: AnalyzedResource, _ input: AnalysisInput) -> [String: String] {
    var labels = pod.labels
    guard let name = pod.spec["nodeName"].text, let node = input.find("Node", name, from: "") else { return labels }
    labels["kubernetes.io/hostname"] = name
    let keys = ["topology.kubernetes.io/region", "topology.kubernetes.io/zone", "topology.istio.io/subzone"]
    for key in keys { if let value = node.labels[key], !value.isEmpty { labels[key] = value } }
    return labels
  }

  @Sendable private static func addresses(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let metadata = input.meshConfig["defaultConfig"]["proxyMetadata"]
    let allocates =
      metadata["ISTIO_META_DNS_CAPTURE"].isTrue
      && (metadata["ISTIO_META_DNS_AUTO_ALLOCATE"].isTrue || metadata["PILOT_ENABLE_IP_AUTOALLOCATE"].isTrue)
    if allocates || !input.isForIstio { return }
    for entry in input.all("ServiceEntry") {
      guard !entry.spec["addresses"].exists, entry.status["addresses"].items.isEmpty else { continue }
      for (index, port) in entry.spec["ports"].items.enumerated() {
        let spoken = (port["protocol"].text ?? "").uppercased()
        guard spoken.isEmpty || spoken == "TCP" else { continue }
        report.add(
          Code.addressesRequired, entry, at: (.spec / "ports")[index],
          "without addresses, connections to TCP port \(port["number"].text ?? "") cannot be told from others")
      }
    }
  }

  /// Reports ServiceEntries that give one host and port different protocols, as seen from some namespace.
  @Sendable private static func protocols(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    struct Place: Hashable {
      /// The namespace to which the entry is exported, or `*`.
      let scope: String
      let host: String
      let port: Int
    }
    var entries: [Place: [(resource: AnalyzedResource, spoken: String)]] = [:]
    var order: [Place] = []
    var places = 0
    let byDefault = input.exportDefaults.services
    for entry in input.all("ServiceEntry") {
      for scope in entry.scopes(byDefault: byDefault)
      where places < ConfigLimits.analyzedPlacesMax {
        for host in entry.spec["hosts"].texts where places < ConfigLimits.analyzedPlacesMax {
          for port in entry.spec["ports"].items {
            places += 1
            let place = Place(scope: scope, host: host, port: port["number"].number ?? 0)
            if entries[place] == nil { order.append(place) }
            entries[place, default: []].append((entry, (port["protocol"].text ?? "").uppercased()))
          }
        }
      }
    }
    var reported: Set<String> = []
    for place in order {
      var all = entries[place] ?? []
      if place.scope != "*" { all += entries[Place(scope: "*", host: place.host, port: place.port)] ?? [] }
      let spoken = Set(all.map(\.spoken))
      guard spoken.count > 1 else { continue }
      let names = Set(all.map(\.resource.fullName)).sorted().joined(separator: ", ")
      for (resource, _) in all where reported.insert(resource.fullName).inserted {
        report.add(
          Code.conflictingEntryProtocol, resource, at: .spec / "ports",
          "\(names) give \(place.host):\(place.port) the protocols \(spoken.sorted().joined(separator: ", "))")
      }
    }
  }
}
