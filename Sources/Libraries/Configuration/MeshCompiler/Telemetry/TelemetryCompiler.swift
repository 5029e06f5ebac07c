import MeshObjects
import SnapshotModel

/// Compiles Telemetry objects into the metrics, logging and tracing settings of this node's workloads.
///
/// Workloads to which the same objects apply share what was compiled of them, until one of those objects changes.
struct TelemetryCompiler: Sendable {
  private struct Item: Sendable {
    let source: VersionedObject
    let policy: TelemetryPolicy
    var namespace: String { source.stored.key.namespace }
  }

  /// The objects that apply, and the role of the workload.
  private struct Scope: Hashable {
    let versions: [UInt64]
    let isGateway: Bool
  }

  private let rootNamespace: String
  private let selection: PolicySelection
  private let defaults: TelemetryDefaults
  private let fileLog: RequestLog?
  /// The oldest namespace-wide Telemetry in each namespace.
  private var ofNamespace: [String: Item] = [:]
  /// The Telemetry objects that select particular workloads or gateways, by namespace and oldest first.
  private var selecting: [String: [Item]] = [:]
  private var known: [Scope: WorkloadTelemetry] = [:]

  init(settings: MeshSettings) {
    rootNamespace = settings.rootNamespace
    selection = PolicySelection(rootNamespace: settings.rootNamespace)
    defaults = settings.telemetry
    fileLog = settings.fileLog
  }

  /// Replaces the Telemetry objects, which must be ordered oldest first.
  mutating func use(_ objects: [VersionedObject]) {
    ofNamespace = [:]
    selecting = [:]
    for object in objects {
      guard case .telemetry(let policy) = object.stored.object.spec else { continue }
      let item = Item(source: object, policy: policy)
      if !policy.target.isChosen {
        if ofNamespace[item.namespace] == nil { ofNamespace[item.namespace] = item }
      } else {
        selecting[item.namespace, default: []].append(item)
      }
    }
  }

  /// The collectors to which nodes export their metrics.
  var metricReceivers: [TelemetryReceiver] {
    let written = ofNamespace[rootNamespace]?.policy.metrics.last { !$0.providers.isEmpty }?.providers
    return (written ?? defaults.metrics).compactMap { name in
      guard case .tracer(let tracer)? = defaults.provider(name), let receiver = tracer.receiver, receiver.takesMetrics else {
        return nil
      }
      return receiver
    }
  }

  // MARK: Snapshots

  private var isEmpty: Bool {
    ofNamespace.isEmpty && selecting.isEmpty && !defaults.saysSomething && (fileLog == nil || defaults.accessLogging.isEmpty)
  }

  /// Assigns telemetry settings to this node's workloads.
  mutating func apply(
    to workloads: inout [LocalWorkload], _ gateways: [GatewayListener], _ store: WorkloadStore, _ catalog: ServiceCatalog
  ) {
    if isEmpty { return }
    var used: [Scope: WorkloadTelemetry] = [:]
    for index in workloads.indices {
      let record = store.entries[workloads[index].workload].record
      let passed = gateways.filter { $0.localWorkload == index }.flatMap(\.passedGateways)
      let wide = [ofNamespace[rootNamespace], record.namespace == rootNamespace ? nil : ofNamespace[record.namespace]]
      let items = (wide + [ownItem(of: record, passed, catalog)]).compactMap { $0 }
      let scope = Scope(versions: items.map(\.source.version), isGateway: record.isGateway)
      let telemetry = used[scope] ?? known[scope] ?? compile(items.map(\.policy), isGateway: record.isGateway)
      used[scope] = telemetry
      workloads[index].telemetry = telemetry == WorkloadTelemetry() ? nil : telemetry
    }
    known = used
  }

  /// Returns the oldest Telemetry that selects the workload, or targets a Gateway that it serves or one of its services.
  private func ownItem(
    of record: WorkloadRecord, _ passed: [PolicySelection.PassedGateway], _ catalog: ServiceCatalog
  ) -> Item? {
    if selecting.isEmpty { return nil }
    let hasReferences = selecting.values.contains { $0.contains { !$0.policy.target.references.isEmpty } }
    let services = hasReferences ? catalog.services(of: record).flatMap { TargetedServices.names(of: catalog.entries[$0]) } : []
    let namespaces = Set([record.namespace, rootNamespace] + passed.map(\.key.namespace) + services.map(\.namespace))
    return namespaces.flatMap { selecting[$0] ?? [] }.filter { item in
      let target = item.policy.target
      if target.references.isEmpty {
        // Telemetry applies to a whole workload, so selecting one Gateway must not configure a gateway in another namespace.
        return item.namespace == record.namespace
          && (target.selects(record.labels)
            || passed.contains { $0.key.namespace == item.namespace && target.singlesOut($0.podLabels) })
      }
      return selection.concerns(target, of: item.namespace, callsTo: services)
        || passed.contains { selection.applies(target, of: item.namespace, to: [:], in: "", passing: $0) }
    }.min { VersionedObject.isOlder($0.source, $1.source) }
  }

  private func compile(_ policies: [TelemetryPolicy], isGateway: Bool) -> WorkloadTelemetry {
    let merging = TelemetryMerging(policies: policies, defaults: defaults, fileLog: fileLog)
    var telemetry = WorkloadTelemetry()
    telemetry.client = merging.settings(of: .client)
    if !isGateway { telemetry.server = merging.settings(of: .server) }
    return telemetry
  }
}

extension TelemetryReceiver {
  /// Whether the provider uses OTLP, and so can receive metrics too.
  var takesMetrics: Bool {
    switch form {
    case .otlpGRPC, .otlpHTTP: true
    case .zipkin, .accessLog: false
    }
  }
}
