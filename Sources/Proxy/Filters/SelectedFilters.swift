import SnapshotModel

/// The filters of one workload that apply to a stream, and how far the stream has come.
struct SelectedFilters {
  struct Entry: Equatable {
    let key: FilterInstance.Key
    let phase: FilterPhase
  }

  private(set) var entries: [Entry] = []
  private var isInbound = false
  private var passed = 0

  init() {}

  /// Those of the receiving workload.
  init(at target: InboundTarget, in state: ServingState, isNetwork: Bool = false) {
    let service = target.isNew || target.isAmbiguous ? nil : target.service
    self.init(of: target.localWorkload, in: state, isNetwork) { $0.appliesToServer(port: target.port, service: service) }
    isInbound = true
  }

  /// Those of the calling workload or gateway.
  init(from local: Int, port: UInt16, passing gateways: [String], in state: ServingState, isNetwork: Bool = false) {
    self.init(of: local, in: state, isNetwork) { $0.appliesToClient(port: port, passing: gateways) }
  }

  private init(of local: Int, in state: ServingState, _ isNetwork: Bool, where applies: (FilterBinding) -> Bool) {
    guard let all = state.filters?.byWorkload[local] else { return }
    for index in all.indices where all[index].binding.filter.isNetwork == isNetwork && applies(all[index].binding) {
      entries.append(Entry(key: all[index].key, phase: all[index].binding.phase))
    }
  }

  var nextPhase: FilterPhase? { passed < entries.count ? entries[passed].phase : nil }

  /// Starts those that are left, up to the end of a phase.
  mutating func start(through phase: FilterPhase, on worker: Worker) -> [StreamFilter] {
    guard let next = nextPhase, next.rawValue <= phase.rawValue else { return [] }
    let due = entries[passed...].prefix { $0.phase.rawValue <= phase.rawValue }
    passed += due.count
    let filters = due.map { worker.filters.makeFilter($0.key) }
    for filter in filters { filter.isInbound = isInbound }
    return filters
  }
}

/// The filters of this node's workloads in one state.
final class FilterTable: Sendable {
  /// Parallel to `MeshSnapshot.localWorkloads`.
  let byWorkload: [[(binding: FilterBinding, key: FilterInstance.Key)]]

  /// nil where no workload has any.
  init?(_ snapshot: MeshSnapshot) {
    guard snapshot.localWorkloads.contains(where: { !$0.filters.isEmpty }) else { return nil }
    byWorkload = snapshot.localWorkloads.map { local in
      local.filters.map { ($0, FilterInstance.Key(workload: snapshot.workloads[local.workload].key, filter: $0.filter.name)) }
    }
  }
}

/// A received request's way through the filters of its workload.
final class InboundFilters {
  var selected: SelectedFilters
  /// The last phase that has passed the request on.
  var passed: FilterPhase?

  /// nil where none applies.
  init?(at target: InboundTarget, in state: ServingState) {
    selected = SelectedFilters(at: target, in: state)
    if selected.entries.isEmpty { return nil }
  }

  /// Tokens are verified once, between the first two phases.
  var isAtTokens: Bool { duePhase != .authentication && passed != .authorization }

  /// The first phase that has not passed the request on.
  var duePhase: FilterPhase? {
    selected.entries.first { entry in passed.map { entry.phase.rawValue > $0.rawValue } ?? true }?.phase
  }
}
