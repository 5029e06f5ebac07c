import Primitives
import SnapshotModel
import Traffic

/// One filter of a stream. A class, so that a stream selects it without copying its definition.
final class SelectedFilter: Sendable {
  enum Action {
    /// A plug-in, script or external processor.
    case code(FilterInstance.Key)
    case authorizer(ExternalAuthorizer)
    case localLimit(LocalLimiter, [RateLimitDescriptorRule])
    case globalLimit(RateLimitPolicy)
    case headers([HeaderChange])
    case refusal(Admission.Refusal)
    case responses([InsertedResponse])
  }

  /// Identifies the filter across all routes.
  let id: String
  let phase: FilterPhase
  let action: Action

  init(_ id: String, _ phase: FilterPhase, _ action: Action) {
    self.id = id
    self.phase = phase
    self.action = action
  }

  var isCode: Bool { if case .code = action { true } else { false } }

  /// Whether the filter may reject a request based on its content.
  var isGuard: Bool {
    switch action {
    case .code, .authorizer, .refusal: true
    case .responses(let all): all.contains { $0.status >= 400 }
    case .localLimit, .globalLimit, .headers: false
    }
  }
}

/// The filters of one workload that apply to a stream, and how far the stream has come.
struct SelectedFilters {
  private(set) var entries: [SelectedFilter] = []
  /// Set where EnvoyFilters patch the workload's HTTP filters or routes.
  private(set) var patches: ServedRoute?
  private var isInbound = false
  /// The number of entries that the stream has passed, and so the index of the next one.
  private var passed = 0

  init() {}

  init(_ patches: ServedRoute) {
    entries = patches.filters
    self.patches = patches
    isInbound = patches.route.site.context == .inbound
  }

  /// Selects the filters of the receiving workload, except those that patches insert.
  init(at target: InboundTarget, in state: ServingState, isNetwork: Bool = false) {
    let service = target.namedService
    self.init(of: target.localWorkload, in: state, isNetwork) { $0.appliesToServer(port: target.port, service: service) }
    isInbound = true
  }

  /// Selects the filters of the calling workload or gateway, except those that patches insert.
  init(from local: Int, port: UInt16, passing gateways: [String], in state: ServingState, isNetwork: Bool = false) {
    self.init(of: local, in: state, isNetwork) { $0.appliesToClient(port: port, passing: gateways) }
  }

  private init(of local: Int, in state: ServingState, _ isNetwork: Bool, where applies: (FilterBinding) -> Bool) {
    guard let table = state.filters else { return }
    func isSelected(_ entry: FilterTable.Entry) -> Bool {
      entry.binding.filter.isNetwork == isNetwork && (isNetwork || !entry.binding.isOfPatch) && applies(entry.binding)
    }
    let all = table.byWorkload[local]
    entries = all.allSatisfy(isSelected) ? table.allSelected[local] : all.filter(isSelected).map(\.selected)
  }

  /// Selects all HTTP filters of the receiving workload.
  init(forRequestTo target: InboundTarget, isTLS: Bool, in state: ServingState, on worker: Worker) {
    if let patches = worker.servedRoutes.route(to: target, isTLS: isTLS, in: state) {
      self.init(patches)
    } else {
      self.init(at: target, in: state)
    }
  }

  /// The admission steps that run the selected filters.
  var steps: AdmissionSteps {
    if let patches { return patches.steps }
    var steps = AdmissionSteps()
    for entry in entries { steps.insert(AdmissionStep(entry.phase)) }
    return steps
  }

  private func next(through phase: FilterPhase) -> SelectedFilter? {
    passed < entries.count && entries[passed].phase.rawValue <= phase.rawValue ? entries[passed] : nil
  }

  /// Takes the next filter up to the end of `phase`, unless it is a plug-in, script or external processor.
  mutating func takeCheck(through phase: FilterPhase) -> SelectedFilter? {
    guard let next = next(through: phase), !next.isCode else { return nil }
    passed += 1
    return next
  }

  /// Starts the next run of plug-ins, scripts and external processors, up to the end of `phase`.
  mutating func start(through phase: FilterPhase, on worker: Worker) -> [StreamFilter] {
    var filters: [StreamFilter] = []
    while case .code(let key)? = next(through: phase)?.action {
      let filter = worker.filters.makeFilter(key)
      filter.isInbound = isInbound
      filters.append(filter)
      passed += 1
    }
    return filters
  }

  /// Starts all remaining extension filters and skips the checks between them, since the request is already refused.
  mutating func startRest(on worker: Worker) -> [StreamFilter] {
    var filters = start(through: .admitted, on: worker)
    while takeCheck(through: .admitted) != nil { filters += start(through: .admitted, on: worker) }
    return filters
  }

  /// Switches to the filters of a new route. Earlier filters that the old route disabled run now, out of order.
  mutating func follow(_ patches: ServedRoute) {
    let done = entries[..<passed]
    entries = done + patches.filters.filter { due in !done.contains { $0.id == due.id } }
    self.patches = patches
  }
}

/// The filters of this node's workloads in one state.
final class FilterTable: Sendable {
  final class Entry: Sendable {
    let binding: FilterBinding
    let key: FilterInstance.Key
    let selected: SelectedFilter

    fileprivate init(_ binding: FilterBinding, of workload: String) {
      self.binding = binding
      key = FilterInstance.Key(workload: workload, filter: binding.filter.name)
      selected = SelectedFilter(binding.filter.name, binding.phase, .code(key))
    }
  }

  /// The extension filters of each workload, and whether patches affect its inbound and outbound calls. Parallel to
  /// `MeshSnapshot.localWorkloads`.
  let byWorkload: [[Entry]]
  let isPatched: [(asServer: Bool, asClient: Bool)]
  /// The full filter list of each workload, shared by the many streams that select all its filters.
  fileprivate let allSelected: [[SelectedFilter]]
  let limiters: LocalLimiters

  /// Returns nil if no workload has any filters.
  init?(_ snapshot: MeshSnapshot, after old: FilterTable?, at now: Instant) {
    guard snapshot.localWorkloads.contains(where: { !$0.filters.isEmpty || $0.patches != nil }) else { return nil }
    byWorkload = snapshot.localWorkloads.map { local in local.filters.map { Entry($0, of: snapshot.key(of: local)) } }
    allSelected = byWorkload.map { $0.map(\.selected) }
    isPatched = snapshot.localWorkloads.map { local in
      (local.patches?.concern(.inbound) == true, local.patches?.concern(local.isGateway ? .gateway : .outbound) == true)
    }
    limiters = old?.limiters ?? LocalLimiters()
    let sources = snapshot.localWorkloads.flatMap { local in
      (local.patches?.localLimits ?? []).map { LocalLimiters.Source(workload: snapshot.key(of: local), patch: $0, limit: $1) }
    }
    limiters.keep(only: Set(sources), at: now)
  }
}

extension MeshSnapshot {
  func key(of local: LocalWorkload) -> String {
    workloads.indices.contains(local.workload) ? workloads[local.workload].key : ""
  }
}

extension InboundTarget {
  /// The service that the call is addressed to; nil if that is ambiguous or the workload is newly registered.
  var namedService: Int? { isNew || isAmbiguous ? nil : service }
}
