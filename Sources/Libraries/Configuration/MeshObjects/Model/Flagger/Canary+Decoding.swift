import Primitives

extension Canary: FieldDecodable {
  init(_ fields: inout Fields) {
    fields.ignore("provider")
    service = fields.required("targetRef", Self.readTarget) ?? ""
    analysis = fields.object("analysis") ?? Analysis()
    progressDeadline = .seconds(fields.int("progressDeadlineSeconds", in: 1...86_400) ?? 600)
    skipsAnalysis = fields.bool("skipAnalysis") ?? false
    isSuspended = fields.bool("suspend") ?? false
    fields.object("service") { Self.checkService(&$0) }
    for name in ["autoscalerRef", "ingressRef", "routeRef", "upstreamRef", "metricsServer", "revertOnDeletion"] {
      fields.reportIfSet(name, "the mesh splits the Service's traffic itself, and analyzes its own counts")
    }
  }

  private static func readTarget(_ fields: inout Fields) -> String {
    _ = fields.string("apiVersion")
    let kind = fields.requiredString("kind")
    if !kind.isEmpty, kind != "Service" {
      fields.error(
        "kind", "the mesh starts no workloads, so it cannot release a \(kind.prefix(60))",
        hint: "name the Service, and change its selector to begin a release")
    }
    let name = fields.requiredString("name")
    if !name.isEmpty, !NameForm.isLabel(name) { fields.error("name", "'\(name.prefix(80))' is not the name of a Service") }
    return name
  }

  /// The settings from which Flagger generates Services and routes.
  private static func checkService(_ fields: inout Fields) {
    _ = fields.port("port")
    for name in fields.unread {
      fields.reportIfSet(
        name, "the mesh writes no Service and no route for a Canary; write a VirtualService or a DestinationRule")
    }
    fields.ignoreOthers()
  }
}

extension Canary.Analysis: FieldDecodable {
  init(_ fields: inout Fields) {
    self.init()
    // The minimum is 10 s, because request counts are collected in 10 s steps.
    interval = fields.duration("interval", min: .seconds(10)) ?? interval
    readWeights(&fields)
    var seen: Set<String> = []
    for metric in fields.list("metrics") as [Metric] {
      if !seen.insert(metric.name).inserted { fields.error("metrics", "\(metric.name.prefix(80)) stands twice") }
      successRate = metric.successRate ?? successRate
      duration = metric.duration ?? duration
    }
    fields.reportIfSet("threshold", "the analysis compares the error rates of all requests, and counts no failed checks")
    fields.reportIfSet("alerts", "the mesh sends no messages; alert on the metric mesh_release_phase")
    fields.reportIfSet("sessionAffinity", "use consistentHash in a DestinationRule, which keeps a client on its side")
    for name in ["stepWeightPromotion", "primaryReadyThreshold", "canaryReadyThreshold"] {
      fields.reportIfSet(name, "the mesh replaces no workloads")
    }
    fields.refuseGate("webhooks", "no webhook is called", hint: "run the check before the release, or end it by rollout abort")
    fields.refuseGate("match", "the canary gets a share of all requests", hint: "route testers to a subset by a VirtualService")
    for name in ["iterations", "mirror", "mirrorWeight"] {
      fields.refuseGate(name, "only releases by weight are run", hint: "use stepWeight or stepWeights")
    }
  }

  private mutating func readWeights(_ fields: inout Fields) {
    let step = fields.int("stepWeight", in: 1...100)
    let most = fields.int("maxWeight", in: 1...100)
    let listed = fields.ints("stepWeights", in: 1...100)
    if !listed.isEmpty {
      if step != nil { fields.error("stepWeights", "write either this or stepWeight") }
      fields.reportIfSet("maxWeight", "the last of stepWeights is the highest weight, as in Flagger")
      if !zip(listed, listed.dropFirst()).allSatisfy(<) { fields.error("stepWeights", "the weights have to rise") }
      weights = listed
    } else if step != nil || most != nil {
      let step = step ?? 10
      let most = most ?? 50
      weights = Array(stride(from: step, to: most, by: step)) + [most]
    }
    guard weights.contains(where: { $0 > Canary.weightMax }) else { return }
    weights = weights.filter { $0 < Canary.weightMax } + [Canary.weightMax]
    fields.report.warning(
      fields.path / (listed.isEmpty ? "maxWeight" : "stepWeights"),
      "the last weight is \(Canary.weightMax): the analysis needs requests at the primary to compare with")
  }

  private struct Metric: FieldDecodable {
    let name: String
    var successRate: Double?
    var duration: Duration?

    init(_ fields: inout Fields) {
      name = fields.requiredString("name")
      let values: ClosedRange<Double> = 0...3_600_000
      let range = fields.object("thresholdRange") { (min: $0.number("min", in: values), max: $0.number("max", in: values)) }
      let threshold = fields.number("threshold", in: values)
      fields.reportIfSet("interval", "all requests of a release are analyzed")
      for gate in ["query", "templateRef", "templateVariables"] {
        fields.refuseGate(gate, "no query is run", hint: Self.advice)
      }
      switch name {
      case "request-success-rate":
        successRate = range?.min ?? threshold
        // No number of requests could demonstrate a success rate of 100%.
        if range?.max != nil || !(50...99.99).contains(successRate ?? 0) {
          fields.error("thresholdRange", "write min alone, from 50 to 99.99")
        }
      case "request-duration":
        let most = range?.max ?? threshold ?? 0
        duration = .milliseconds(Int(most))
        if range?.min != nil || most < 1 { fields.error("thresholdRange", "write max alone, in milliseconds") }
      case "": break
      default: fields.error("name", "the mesh has no metric '\(name.prefix(80))'", hint: Self.advice)
      }
    }

    private static let advice: String = "use request-success-rate and request-duration"
  }
}

extension Fields {
  /// Whether the field has a non-zero value. Go clients serialise unset fields as zero values.
  private mutating func isSet(_ name: String) -> Bool {
    switch value(name)?.value {
    case nil, .bool(false), .int(0), .string(""): false
    case .sequence(let items): !items.isEmpty
    case .mapping(let entries): !entries.isEmpty
    default: true
    }
  }

  fileprivate mutating func reportIfSet(_ name: String, _ consequence: String) {
    if isSet(name) { report.notEnforced(path / name, consequence) }
  }

  /// Rejects an unsupported gate, because ignoring it would promote releases that it should stop.
  fileprivate mutating func refuseGate(_ name: String, _ reason: String, hint: String) {
    if isSet(name) { error(name, "not supported: \(reason)", hint: hint) }
  }
}
