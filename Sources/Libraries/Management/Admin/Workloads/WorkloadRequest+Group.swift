import AdminProtocol
import FeatureSupport
import MeshObjects

extension WorkloadRequest {
  /// Fills unset fields from a WorkloadGroup (Istio, WorkloadGroup). The group's probe always targets the workload's own port and
  /// address, so the node calls nothing else.
  mutating func fill(from group: WorkloadGroup) throws {
    for (key, value) in group.labels.merging(group.template.labels, uniquingKeysWith: { $1 }) where labels[key] == nil {
      labels[key] = value
    }
    takeTemplate(group.template)
    if metrics == nil { metrics = Self.metrics(of: group.annotations) }
    guard let probe = group.probe else { return }
    if healthPath == nil, healthGRPC == nil, healthCommand == nil, healthListening != true { try take(probe.check) }
    healthDelaySeconds = healthDelaySeconds ?? probe.initialDelay.inWholeSeconds
    healthPeriodSeconds = healthPeriodSeconds ?? probe.period.inWholeSeconds
    healthTimeoutSeconds = healthTimeoutSeconds ?? probe.timeout.inWholeSeconds
    healthSuccesses = healthSuccesses ?? max(1, probe.successThreshold)
    healthFailures = healthFailures ?? max(1, probe.failureThreshold)
  }

  /// Reads the metrics endpoint from the annotations that pods use for it.
  private static func metrics(of annotations: [String: String]) -> String? {
    guard annotations["prometheus.io/scrape"] == "true" else { return nil }
    let path = annotations["prometheus.io/path"] ?? "/metrics"
    return (annotations["prometheus.io/port"] ?? "") + (path.hasPrefix("/") ? path : "/" + path)
  }

  private mutating func takeTemplate(_ template: WorkloadEntry) {
    if serviceAccount == nil, !template.serviceAccount.isEmpty { serviceAccount = template.serviceAccount }
    if locality == nil, !template.locality.isEmpty { locality = template.locality }
    if weight == 1 { weight = UInt32(clamping: max(1, template.weight)) }
    let network = "topology.istio.io/network"
    if !template.network.isEmpty, labels[network] == nil { labels[network] = template.network }
    for written in template.ports {
      let number = UInt16(clamping: written.value)
      if number == port {
        portName = portName ?? written.key
      } else {
        otherPorts = (otherPorts ?? [:]).merging([written.key: number]) { own, _ in own }
      }
    }
  }

  private mutating func take(_ check: WorkloadGroup.Check) throws {
    func refuse(_ what: String) -> AdminFailure {
      AdminFailure.invalid("the probe of the WorkloadGroup \(what): say another with --health-path or --health-exec")
    }
    func own(_ asked: UInt16) throws {
      guard asked == port else { throw refuse("asks port \(asked), and the workload listens on \(port)") }
    }
    switch check {
    case .http(let path, let port, let host, _, let headers):
      try own(port)
      guard headers.isEmpty, host.isEmpty || host == address else { throw refuse("uses header fields or another host") }
      healthPath = path
    case .tcp(let host, let port):
      try own(port)
      guard host.isEmpty || host == address else { throw refuse("asks another host") }
    case .grpc(let port, let service):
      try own(port)
      healthGRPC = service
    case .command(let command): healthCommand = command
    }
  }
}

extension Duration {
  /// Nil for zero, which means that no duration is set.
  fileprivate var inWholeSeconds: Double? { self == .zero ? nil : Double(components.seconds) }
}
