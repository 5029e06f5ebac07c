import SnapshotModel
import Traffic

/// The filters of one workload that apply to a stream, and how far the stream has come.
struct SelectedFilters {
  private(set) var entries: [FilterTable.Entry] = []
  private var isInbound = false
  private var passed = 0

  init() {}

  /// Selects the filters of the receiving workload.
  init(at target: InboundTarget, in state: ServingState, isNetwork: Bool = false) {
    let service = target.isNew || target.isAmbiguous ? nil : target.service
    self.init(of: target.localWorkload, in: state, isNetwork) { $0.appliesToServer(port: target.port, service: service) }
    isInbound = true
  }

  /// Selects the filters of the calling workload or gateway.
  init(from local: Int, port: UInt16, passing gateways: [String], in state: ServingState, isNetwork: Bool = false) {
    self.init(of: local, in: state, isNetwork) { $0.appliesToClient(port: port, passing: gateways) }
  }

  private init(of local: Int, in state: ServingState, _ isNetwork: Bool, where applies: (FilterBinding) -> Bool) {
    guard let all = state.filters?.byWorkload[local] else { return }
    func isSelected(_ entry: FilterTable.Entry) -> Bool {
      entry.binding.filter.isNetwork == isNetwork && applies(entry.binding)
    }
    entries = all.allSatisfy(isSelected) ? all : all.filter(isSelected)
  }

  var nextPhase: FilterPhase? { passed < entries.count ? entries[passed].phase : nil }

  /// The admission steps that run them.
  var steps: AdmissionSteps {
    var steps = AdmissionSteps()
    for entry in entries {
      switch entry.phase {
      case .authentication: steps.insert(.authenticationFilters)
      case .authorization: steps.insert(.authorizationFilters)
      case .admitted: steps.insert(.otherFilters)
      }
    }
    return steps
  }

  private func hasSome(through phase: FilterPhase) -> Bool { nextPhase.map { $0.rawValue <= phase.rawValue } ?? false }

  /// Starts those that are left, up to the end of a phase.
  mutating func start(through phase: FilterPhase, on worker: Worker) -> [StreamFilter] {
    var filters: [StreamFilter] = []
    while hasSome(through: phase) {
      let filter = worker.filters.makeFilter(entries[passed].key)
      filter.isInbound = isInbound
      filters.append(filter)
      passed += 1
    }
    return filters
  }
}

/// The filters of this node's workloads in one state.
final class FilterTable: Sendable {
  /// A class, so that a stream selects it without copying the filter's definition.
  final class Entry: Sendable {
    let binding: FilterBinding
    let key: FilterInstance.Key
    var phase: FilterPhase { binding.phase }

    fileprivate init(_ binding: FilterBinding, of workload: String) {
      self.binding = binding
      key = FilterInstance.Key(workload: workload, filter: binding.filter.name)
    }
  }

  /// Parallel to `MeshSnapshot.localWorkloads`.
  let byWorkload: [[Entry]]

  /// nil where no workload has any.
  init?(_ snapshot: MeshSnapshot) {
    guard snapshot.localWorkloads.contains(where: { !$0.filters.isEmpty }) else { return nil }
    byWorkload = snapshot.localWorkloads.map { local in
      local.filters.map { Entry($0, of: snapshot.workloads[local.workload].key) }
    }
  }
}
