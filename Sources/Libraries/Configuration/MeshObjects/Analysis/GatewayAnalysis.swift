import Primitives

/// Checks Gateways for their workloads, ports and certificates, and for conflicts with each other.
enum GatewayAnalysis {
  static let analyzers = [
    Analyzer("gateway.IngressGatewayPortAnalyzer", "ports that no Service of the gateway's workloads has", .workloads, ports),
    Analyzer("gateway.SecretAnalyzer", "credentials that are missing or cannot be used", .workloads, secrets),
    Analyzer("gateway.ConflictingGatewayAnalyzer", "servers of the same port, host and workloads", conflicts),
    Analyzer("gateway.CertificateAnalyzer", "one certificate in several gateways", certificates),
  ]

  private static func selector(_ gateway: AnalyzedResource) -> [String: String] { gateway.spec["selector"].textMap }

  private static func pods(of gateway: AnalyzedResource, _ input: AnalysisInput) -> [AnalyzedResource] {
    let scope = GatewayScope(input)
    let selector = selector(gateway)
    return input.pods.filter {
      scope.admits($0.namespace, forGatewayIn: gateway.namespace) && Labels.match(selector, $0.labels)
    }
  }

  /// The other Gateways that can select the workloads of this one.
  private static func neighbours(of gateway: AnalyzedResource, among all: [AnalyzedResource], _ scope: GatewayScope)
    -> [AnalyzedResource]
  {
    all.filter { $0.fullName != gateway.fullName && scope.admits($0.namespace, forGatewayIn: gateway.namespace) }
  }

  /// `key=value,…` by key, as Kubernetes prints selectors.
  static func text(_ selector: [String: String]) -> String {
    selector.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(separator: ",")
  }

  @Sendable private static func ports(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    for gateway in input.all(.istioGateway) {
      let selector = selector(gateway)
      let pods = pods(of: gateway, input)
      guard !pods.isEmpty else {
        report.add(Code.referenceNotFound, gateway, at: .spec / "selector", "no workload has the labels \(text(selector))")
        continue
      }
      if input.nodesOpenPorts { continue }
      let open = Set(pods.flatMap { openPorts(of: $0, input) })
      for (index, server) in gateway.spec["servers"].items.enumerated() {
        guard let number = server["port"]["number"].number, !open.contains(number) else { continue }
        report.add(
          Code.portNotOnService, gateway, at: (.spec / "servers")[index] / "port",
          "no Service of the workloads \(text(selector)) has port \(number)")
      }
    }
  }

  /// Ports and target ports of the Services in front of a workload.
  private static func openPorts(of pod: AnalyzedResource, _ input: AnalysisInput) -> [Int] {
    input.services(selecting: pod.labels, in: pod.namespace).flatMap { $0.spec["ports"].items }.flatMap { port -> [Int] in
      guard (port["protocol"].text ?? "TCP") == "TCP" else { return [] }
      return [port["port"].number, port["targetPort"].number].compactMap { $0 }
    }
  }

  @Sendable private static func secrets(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    for gateway in input.all(.istioGateway) {
      let selector = selector(gateway)
      guard let pod = pods(of: gateway, input).first else {
        report.add(Code.referenceNotFound, gateway, at: .spec / "selector", "no workload has the labels \(text(selector))")
        continue
      }
      for (index, server) in gateway.spec["servers"].items.enumerated() {
        guard let name = server["tls"]["credentialName"].text, !name.isEmpty else { continue }
        let path = (FieldPath.spec / "servers")[index] / "tls" / "credentialName"
        guard let secret = input.find("Secret", name, from: pod.namespace) else {
          report.add(Code.referenceNotFound, gateway, at: path, "there is no Secret \(pod.namespace)/\(name)")
          continue
        }
        guard let chain = secret.certificateChain else {
          report.unusable(secret, "it has neither tls.crt and tls.key nor cert and key", of: gateway, at: path)
          continue
        }
        if let problem = input.problem(of: secret, chain: chain) {
          report.unusable(secret, problem, of: gateway, at: path)
        }
      }
    }
  }

  /// A host on a port, as a server claims it.
  private struct Claim: Hashable {
    let port: Int
    let bind: String
    let host: String

    static func all(of server: DocumentTree) -> [Claim] {
      server["hosts"].texts.map { Claim(port: server["port"]["number"].number ?? 0, bind: server["bind"].text ?? "", host: $0) }
    }
  }

  @Sendable private static func conflicts(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    let gateways = input.all(.istioGateway)
    let scope = GatewayScope(input)
    var claimants: [Claim: Set<Int>] = [:]
    for (index, gateway) in gateways.enumerated() {
      for claim in gateway.spec["servers"].items.flatMap(Claim.all) { claimants[claim, default: []].insert(index) }
    }
    for gateway in gateways {
      let own = selector(gateway)
      for (index, server) in gateway.spec["servers"].items.enumerated() {
        let port = server["port"]["number"].number ?? 0
        let others = Set(Claim.all(of: server).flatMap { claimants[$0] ?? [] }).map { gateways[$0] }
        let rivals = neighbours(of: gateway, among: others, scope).filter { sharesWorkloads(own, selector($0), input) }
        let names = rivals.map(\.fullName).sorted()
        guard !names.isEmpty else { continue }
        report.add(
          Code.conflictingGateways, gateway, at: (.spec / "servers")[index],
          "port \(port) for \(server["hosts"].texts.joined(separator: ", ")) is also opened by \(names.joined(separator: ", "))"
        )
      }
    }
  }

  /// Whether two selectors overlap: they are equal, or one is a subset of the other and some workload matches both.
  private static func sharesWorkloads(_ a: [String: String], _ b: [String: String], _ input: AnalysisInput) -> Bool {
    if a == b { return true }
    guard Labels.match(a, b) || Labels.match(b, a) else { return false }
    return input.pods.contains { Labels.match(a, $0.labels) && Labels.match(b, $0.labels) }
  }

  /// Reports Gateways that share a certificate. This matters only for Istio, which answers 404 on a reused connection. A node answers
  /// 421, and the client reconnects.
  @Sendable private static func certificates(_ input: AnalysisInput, _ report: inout AnalysisReport) {
    guard input.isForIstio else { return }
    let gateways = input.all(.istioGateway)
    let scope = GatewayScope(input)
    for gateway in gateways {
      let own = selector(gateway)
      for other in neighbours(of: gateway, among: gateways, scope) {
        // Consider only Gateways that select a subset of this one's workloads.
        guard own.isEmpty || Labels.match(own, selector(other)) else { continue }
        for (index, server) in gateway.spec["servers"].items.enumerated() {
          guard other.spec["servers"].items.contains(where: { isSame($0["tls"], server["tls"]) }) else { continue }
          report.add(
            Code.duplicateCertificate, gateway, at: (.spec / "servers")[index] / "tls",
            "\(other.fullName) shows the same certificate: clients that keep HTTP/2 connections may get 404")
        }
      }
    }
  }

  private static func isSame(_ a: DocumentTree, _ b: DocumentTree) -> Bool {
    func value(_ key: String) -> (String, String) { (a[key].text ?? "", b[key].text ?? "") }
    let (name, otherName) = value("credentialName")
    if !name.isEmpty && !otherName.isEmpty { return name == otherName }
    guard name.isEmpty, otherName.isEmpty else { return false }
    return ["serverCertificate", "privateKey"].allSatisfy { key in
      let (file, other) = value(key)
      return !file.isEmpty && file == other
    }
  }
}
