import MeshObjects
import SnapshotModel
import Telemetry

/// Merges the Telemetry objects for one workload. A later, more specific object overrides the fields that it sets (Istio,
/// Telemetry API).
struct TelemetryMerging {
  /// The Telemetry objects of the root namespace, the workload's namespace and the workload, in that order.
  let policies: [TelemetryPolicy]
  let defaults: TelemetryDefaults
  /// The log from MeshConfig's `accessLogFile`, which applies if no Telemetry configures access logging.
  let fileLog: RequestLog?

  func settings(of side: TelemetryPolicy.Mode) -> TelemetrySettings {
    var settings = TelemetrySettings()
    settings.tracing = tracing(side)
    settings.logs = logs(side)
    settings.metrics = metrics(side)
    settings.reportingInterval = policies.flatMap(\.metrics).compactMap(\.reportingInterval).last
    return settings
  }

  /// Pairs entries with their lower-case provider names. An entry without providers inherits those named earlier at its level, or
  /// else at the previous level. The last level that names providers replaces all others.
  private static func withProviders<Entry>(
    _ levels: [[Entry]], _ providers: (Entry) -> [String], byDefault: [String]
  ) -> (entries: [(entry: Entry, names: [String])], inForce: Set<String>) {
    var inherited = byDefault.map { $0.lowercased() }
    var entries: [(entry: Entry, names: [String])] = []
    for level in levels {
      var named: [String] = []
      for entry in level {
        let own = providers(entry).map { $0.lowercased() }
        named += own
        let effective = if !own.isEmpty { own } else if !named.isEmpty { named } else { inherited }
        entries.append((entry, effective))
      }
      if !named.isEmpty { inherited = named }
    }
    return (entries, Set(inherited))
  }

  // MARK: Traces

  private func tracing(_ side: TelemetryPolicy.Mode) -> TracingPolicy? {
    let entries = policies.flatMap(\.tracing)
    let mesh = defaults.tracer
    guard !entries.isEmpty || !defaults.tracing.isEmpty else { return mesh.byDefault.map { completed($0, nil, nil, nil) } }
    let ofSide = entries.filter { $0.mode.covers(side) }
    // Returns the value from the last entry that sets it.
    func last<Value>(_ value: (TelemetryPolicy.Tracing) -> Value?) -> Value? { ofSide.reversed().lazy.compactMap(value).first }
    guard let name = last(\.providers.first) ?? defaults.tracing.first, case .tracer(let tracer)? = defaults.provider(name)
    else {
      return nil
    }
    var policy = completed(tracer, last(\.randomSamplingPercentage), last(\.enableIstioTags), last(\.customTags))
    if last(\.disableSpanReporting) == true { policy.receiver = nil }
    if last(\.disableContextPropagation) == true { policy.propagation = [] }
    policy.decidesByRequestID = last(\.useRequestIDForSampling) ?? true
    return policy
  }

  /// Completes a provider's policy with the values from Telemetry objects, or else from the MeshConfig.
  private func completed(
    _ tracer: TracingPolicy, _ sampling: Double?, _ hasIstioTags: Bool?, _ tags: [Keyed<TelemetryPolicy.CustomTag>]?
  ) -> TracingPolicy {
    var policy = tracer
    policy.samplingPercentage = sampling ?? defaults.tracer.samplingPercentage ?? tracer.samplingPercentage
    policy.hasIstioTags = hasIstioTags ?? defaults.tracer.hasIstioTags ?? true
    policy.tags = (tags ?? defaults.tracer.tags).map { TracingPolicy.Tag($0.key, TracingPolicy.Tag.Source($0.value)) }
    let hasDefaultURLLimit: Bool = policy.urlBytesMax == TracingPolicy(receiver: nil).urlBytesMax
    if hasDefaultURLLimit {
      policy.urlBytesMax = defaults.tracer.urlBytesMax ?? policy.urlBytesMax
    }
    return policy
  }

  // MARK: Logs

  /// Returns one log for each provider in force, as its last entry configures it. Nil if the mesh's default logging applies.
  private func logs(_ side: TelemetryPolicy.Mode) -> [RequestLog]? {
    let levels = policies.map(\.accessLogging).filter { !$0.isEmpty }
    if levels.isEmpty { return logsByDefault }
    let (entries, inForce) = Self.withProviders(levels, \.providers, byDefault: defaults.accessLogging)
    var chosen: [(name: String, filter: AttributeExpression?)] = []
    for (entry, names) in entries where entry.mode.covers(side) {
      for name in names where inForce.contains(name) {
        let place = chosen.firstIndex { $0.name == name }
        var earlierFilter: AttributeExpression?
        if let place { earlierFilter = chosen.remove(at: place).filter }
        if entry.disabled == true { continue }
        // An entry that names its providers does not inherit the earlier filter.
        let filter = entry.filter ?? (entry.providers.isEmpty ? earlierFilter : nil)
        chosen.insert((name, filter), at: place ?? chosen.endIndex)
      }
    }
    return chosen.compactMap { item in
      log(item.name).map { log in
        var log = log
        log.filter = item.filter
        return log
      }
    }
  }

  /// The logs of the default providers. Nil if they are only files, which the mesh's default logging already covers.
  private var logsByDefault: [RequestLog]? {
    guard let fileLog else {
      let logs = defaults.accessLogging.compactMap(log)
      return logs.contains { $0.service != nil } ? logs : nil
    }
    // `accessLogFile` replaces only the built-in `envoy` provider.
    let others = defaults.accessLogging.filter { $0 != "envoy" }.compactMap(log).filter { $0.output != fileLog.output }
    return others.isEmpty ? nil : [fileLog] + others
  }

  private func log(_ name: String) -> RequestLog? {
    if case .log(let log)? = defaults.provider(name) { log } else { nil }
  }

  // MARK: Metrics

  /// Returns the metric overrides for one side, or nil if Istio's standard metrics are unchanged.
  private func metrics(_ side: TelemetryPolicy.Mode) -> MetricOverrides? {
    let byDefault = defaults.metrics.isEmpty ? ["prometheus"] : defaults.metrics
    let (entries, named) = Self.withProviders(policies.map(\.metrics), \.providers, byDefault: byDefault)
    func counts(_ name: String) -> Bool {
      switch defaults.provider(name) {
      case .prometheus: true
      case .tracer(let tracer): tracer.receiver?.takesMetrics ?? false
      case .log, .other, nil: false
      }
    }
    let inForce = named.filter(counts)
    var result = MetricOverrides()
    if inForce.isEmpty {
      result.disabled = Set(StandardMetric.allCases)
      return result
    }
    for (entry, names) in entries where names.contains(where: inForce.contains) {
      for override in entry.overrides where override.mode.covers(side) && override.customMetric == nil {
        result.apply(override)
      }
    }
    return result == MetricOverrides() ? nil : result
  }
}

extension MetricOverrides {
  /// Later overrides change what earlier ones have said, metric by metric and label by label.
  fileprivate mutating func apply(_ override: TelemetryPolicy.Override) {
    for metric in override.metric.map({ [$0] }) ?? StandardMetric.allCases {
      switch override.disabled {
      case true: disabled.insert(metric)
      case false: disabled.remove(metric)
      default: break
      }
      for tag in override.tags { labels[metric, default: [:]][tag.key] = tag.value }
    }
  }
}

extension TelemetryPolicy.Mode {
  fileprivate func covers(_ side: Self) -> Bool { self == side || self == .clientAndServer }
}

extension TracingPolicy.Tag.Source {
  fileprivate init(_ written: TelemetryPolicy.CustomTag) {
    self =
      switch written {
      case .literal(let text), .environment(_, defaultValue: let text): .constant(text)
      case .header(let name, let defaultValue): .header(name, ifMissing: defaultValue)
      case .formatter(let format): .format(format)
      }
  }
}

extension TelemetryDefaults {
  /// Whether this configures anything in the absence of Telemetry objects.
  var saysSomething: Bool {
    let logsElsewhere = accessLogging.contains { name in
      if case .log(let log)? = provider(name) { log.service != nil } else { false }
    }
    if !tracing.isEmpty || tracer.byDefault != nil || logsElsewhere { return true }
    return !metrics.isEmpty && metrics.map({ $0.lowercased() }) != ["prometheus"]
  }
}

extension RequestLog {
  /// The receiving service, or nil for a file.
  var service: CalledService? {
    if case .service(let receiver) = output { receiver.service } else { nil }
  }
}
