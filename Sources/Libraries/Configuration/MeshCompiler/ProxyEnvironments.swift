import MeshObjects
import SnapshotModel

/// The `environmentVariables` of ProxyConfigs, which in Istio are those of the sidecar and so of its Lua scripts and its tracer.
struct ProxyEnvironments: Sendable {
  private var configs: [(namespace: String, config: ProxyConfig)] = []

  init() {}

  init(_ objects: inout ConfigStore) {
    for stored in objects.oldestFirst([.proxyConfig]).map(\.stored) {
      if case .proxyConfig(let config) = stored.object.spec { configs.append((stored.key.namespace, config)) }
    }
  }

  func apply(to workloads: inout [LocalWorkload], _ store: WorkloadStore, _ selection: PolicySelection) {
    if configs.isEmpty { return }
    for local in workloads.indices {
      let variables = variables(of: store.entries[workloads[local].workload].record, selection)
      workloads[local].telemetry?.client.tracing?.receiver?.detectResource(in: variables)
      workloads[local].telemetry?.server.tracing?.receiver?.detectResource(in: variables)
      // Changing the environment restarts the script.
      for index in workloads[local].filters.indices {
        if case .lua(let source) = workloads[local].filters[index].filter.code, source.contains("getenv") {
          workloads[local].filters[index].filter.environment = variables
        }
      }
    }
  }

  /// Merges the oldest mesh, namespace and workload ProxyConfigs. More specific ones take precedence.
  private func variables(of record: WorkloadRecord, _ selection: PolicySelection) -> [String: String] {
    let levels = [(selection.rootNamespace, false), (record.namespace, false), (record.namespace, true)]
    var variables: [String: String] = [:]
    for (namespace, hasSelector) in levels {
      let oldest = configs.first {
        $0.namespace == namespace && ($0.config.target.matchLabels?.isEmpty == false) == hasSelector
          && selection.applies($0.config.target, of: namespace, to: record.labels, in: record.namespace)
      }
      variables.merge(oldest?.config.environmentVariables ?? [:]) { $1 }
    }
    return variables
  }
}
