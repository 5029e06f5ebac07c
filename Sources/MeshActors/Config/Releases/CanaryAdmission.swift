import Consensus
import Inspection
import MeshObjects
import Primitives
import SnapshotModel

/// Creates and deletes release records in the same Raft entry as their Canaries. A later record would leave a window in which a
/// new selector gets all requests.
struct CanaryAdmission {
  private(set) var decision: ConfigurationDecision
  /// The auxiliary part of the change, with the records of releases added.
  private(set) var auxiliary: AuxiliaryChange?
  private let control: ControlState
  private var findings: [Finding] = []

  /// - Parameters:
  ///   - now: in milliseconds since 1970.
  ///   - workloads: returns the workloads of a namespace.
  init(
    _ decided: ConfigurationDecision, of change: ConfigChange, on control: ControlState, at now: UInt64,
    workloads: @escaping (String) -> [WorkloadRecord]
  ) {
    decision = decided
    auxiliary = change.auxiliary
    self.control = control
    admitCanaries()
    var selectors = SelectorChanges(decided, on: control, workloads: workloads)
    for put in decided.puts where put.key.isOf(.service) && decided.reply.isAccepted {
      follow(put, of: change, at: now, &selectors)
    }
    let routes = decided.puts.filter { $0.key.isOf(.virtualService) }
    let records =
      routes.isEmpty
      ? [] : ReleaseRecord.all(in: control).filter { record in !decided.deletes.contains(RecordKey(record.canary)) }
    for put in routes where !records.isEmpty { findings += selectors.findings(ofRoutes: put, records) }
    let isStrict: Bool = if case .apply(_, isStrict: true) = change.operation { true } else { false }
    conclude(isStrict: isStrict)
  }

  /// Handles a Service's changed selector. A rollback to the selector from before a promotion undoes that promotion at once.
  /// An `apply` of the same selector does not, since a new build may run under the old labels.
  private mutating func follow(_ put: ObjectPut, of change: ConfigChange, at now: UInt64, _ selectors: inout SelectorChanges) {
    let service = ObjectKey(kind: .service, namespace: put.key.namespace, name: put.key.name)
    let key = ReleaseRecord.key(of: service)
    // Skip changes from `rollout` and the release controller, which have already checked the forecast.
    guard change.auxiliary?.puts.contains(where: { $0.key == key }) != true, let selector = put.spec?.selector else { return }
    // The release as this change leaves it: `admitCanaries` may have created or deleted its record.
    let newRelease = auxiliary?.puts.first { $0.key == key }.flatMap { try? Release(decoding: $0.bytes) }
    let isRecordDeleted = auxiliary?.deletes.contains(key) == true
    let release = isRecordDeleted ? nil : newRelease ?? ReleaseRecord(of: service, in: control)?.release
    if case .rollBack = change.operation, var release, newRelease == nil, release.phase == .succeeded,
      selector == release.baseline,
      let forecast = selectors.forecast(of: service), forecast.harm(ofUndoing: release) == nil
    {
      release.undo(because: "undone by a rollback of \(change.author)", at: now)
      return edit(key) { $0.puts.append(ReleaseRecord(service: service, release: release).put) }
    }
    findings += selectors.findings(of: service, selecting: selector, release)
  }

  /// Gives each Service that gets a Canary a release record, and deletes the record of each Service that loses its Canary.
  private mutating func admitCanaries() {
    let decided = decision
    let canaries = decided.puts.filter { $0.key.isOf(.canary) }
    let hasRecords = !control.auxiliary.mesh[ReleaseRecord.kind].isEmpty
    guard hasRecords || !canaries.isEmpty else { return }
    var targets: [(canary: RecordKey, service: ObjectKey)] = []
    for put in canaries {
      guard case .canary(let canary)? = put.spec else { continue }
      targets.append((put.key, ObjectKey(kind: .service, namespace: put.key.namespace, name: canary.service)))
    }
    let touched = Set(canaries.map(\.key) + decided.deletes.filter { $0.isOf(.canary) })
    // The name of each Service's Canary after the change.
    var owners: [ObjectKey: String] = [:]
    // The records whose Canary is deleted, or now names another Service.
    var ended: [ReleaseRecord] = []
    for record in touched.isEmpty ? [] : ReleaseRecord.all(in: control) {
      let key = RecordKey(record.canary)
      let stays = !touched.contains(key) || targets.contains { $0 == (key, record.service) }
      if stays { owners[record.service] = key.name } else { ended.append(record) }
    }
    for (canary, service) in targets {
      admit(canary, of: service, beside: owners[service], after: ended.first { $0.service == service }?.release)
      owners[service] = canary.name
    }
    for record in ended where owners[record.service] == nil { remove(record) }
  }

  /// - Parameter former: the release of a Canary that this one replaces.
  private mutating func admit(_ canary: RecordKey, of service: ObjectKey, beside owner: String?, after former: Release?) {
    let object = "Canary \(canary.namespace)/\(canary.name)"
    if control.objects[canary] == nil, control.auxiliary.records[canary] != nil {
      return refuse(object, "a Canary of another provider has this name", hint: "delete it with kubectl first")
    }
    if let owner {
      if owner != canary.name {
        refuse(object, "\(service) has the Canary \(owner) already", hint: "change or delete that one")
      }
      return
    }
    guard !isWritten(ReleaseRecord.key(of: service)) else { return }
    // The record starts from the selector before the change, so a new selector that comes with the Canary begins a release.
    let before = ReleaseRecord.selector(of: service, in: control)
    var release = former ?? Release(canary: canary.name, selector: before.isEmpty ? selector(of: service) : before)
    release.canary = canary.name
    let record = ReleaseRecord(service: service, release: release)
    edit(record.key) { $0.puts.append(record.put) }
  }

  /// Deletes a record, and warns if requests will then reach a version that was not promoted.
  private mutating func remove(_ record: ReleaseRecord) {
    edit(record.key) { $0.deletes.append(record.key) }
    let selector = selector(of: record.service)
    // Once the Service is deleted, all workloads of that name receive requests.
    let selectsAllVersions = decision.deletes.contains(RecordKey(record.service)) && !record.release.candidate.isEmpty
    let selectsUnpromoted = !selector.isEmpty && selector != record.release.primary
    guard selectsAllVersions || selectsUnpromoted else { return }
    let (old, new) = record.release.names
    let reason: String
    let hint: String
    if selectsAllVersions {
      reason = "without it and \(record.service), every running version gets requests, \(old) and \(new) alike"
      hint = "stop the version that should get none"
    } else {
      reason = "without it, all requests go by the selector of \(record.service), which was not promoted"
      hint = "let the Service select \(record.release.phase == .succeeded ? new : old) again"
    }
    findings.append(
      Finding(
        severity: .warning, code: Finding.Code.schemaWarning, object: record.canary.description, reason: reason, hint: hint))
  }

  /// The Service's selector after the change.
  private func selector(of service: ObjectKey) -> Release.Selector {
    let key = RecordKey(service)
    if decision.deletes.contains(key) { return [:] }
    return decision.puts.first { $0.key == key }?.spec?.selector ?? ReleaseRecord.selector(of: service, in: control)
  }

  private func isWritten(_ key: RecordKey) -> Bool { auxiliary?.puts.contains { $0.key == key } == true }

  private mutating func edit(_ key: RecordKey, _ body: (inout AuxiliaryChange) -> Void) {
    var change = auxiliary ?? AuxiliaryChange()
    change.preconditions[key] = control.version(of: key)
    body(&change)
    auxiliary = change
  }

  private mutating func refuse(_ object: String, _ reason: String, hint: String) {
    findings.append(Finding(severity: .error, code: Finding.Code.schema, object: object, reason: reason, hint: hint))
  }

  private mutating func conclude(isStrict: Bool) {
    guard !findings.isEmpty else { return }
    var reply = decision.reply
    reply.findings += findings
    reply.isAccepted = reply.isAccepted && !findings.contains { $0.severity >= (isStrict ? .warning : .error) }
    decision = ConfigurationDecision(puts: decision.puts, deletes: decision.deletes, reply: reply)
  }
}

extension RecordKey {
  fileprivate func isOf(_ kind: ObjectKind) -> Bool { self.kind == kind.rawValue && group == kind.group }
}

extension ObjectPut {
  fileprivate var spec: MeshObject.Spec? { (try? MeshObject.decode(canonical: bytes))?.spec }
}
