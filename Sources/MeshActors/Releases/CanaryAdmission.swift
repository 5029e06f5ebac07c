import Cluster
import Consensus
import Inspection
import MeshObjects
import Primitives

/// Makes and removes the records of releases in the entry that writes their Canaries. A record that came later would leave a moment in
/// which a new selector gets all requests.
struct CanaryAdmission {
  private(set) var decision: ConfigurationDecision
  /// Of the change, with those records.
  private(set) var auxiliary: AuxiliaryChange?
  private let control: ControlState
  private var findings: [Finding] = []

  init(_ decided: ConfigurationDecision, of change: ConfigChange, on control: ControlState, view: () -> ClusterView) {
    (decision, auxiliary, self.control) = (decided, change.auxiliary, control)
    let canaries = decided.puts.filter { $0.key.isOf(.canary) }
    let hasRecords = !control.auxiliary.mesh[ReleaseRecord.kind].isEmpty
    guard hasRecords || !canaries.isEmpty else { return }
    var targets: [(canary: RecordKey, service: ObjectKey)] = []
    for put in canaries {
      guard case .canary(let canary)? = put.spec else { continue }
      targets.append((put.key, ObjectKey(kind: .service, namespace: put.key.namespace, name: canary.service)))
    }
    let touched = Set(canaries.map(\.key) + decided.deletes.filter { $0.isOf(.canary) })
    var owners: [ObjectKey: String] = [:]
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
    for put in decided.puts where put.key.isOf(.service) { guardSelector(put, view) }
    conclude()
  }

  /// - Parameter former: of a Canary that this one replaces.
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
    // The selector before the change: one that comes with the Canary begins a release.
    let before = ReleaseRecord.selector(of: service, in: control)
    var release = former ?? Release(canary: canary.name, selector: before.isEmpty ? selector(of: service) : before)
    release.canary = canary.name
    let record = ReleaseRecord(service: service, release: release)
    edit(record.key) { $0.puts.append(record.put) }
  }

  private mutating func remove(_ record: ReleaseRecord) {
    edit(record.key) { $0.deletes.append(record.key) }
    let selector = selector(of: record.service)
    guard !selector.isEmpty, selector != record.release.primary else { return }
    findings.append(
      Finding(
        severity: .warning, code: Finding.Code.schemaWarning, object: record.canary.description,
        reason: "without it, all requests go by the selector of \(record.service), which was not promoted",
        hint: "let the Service select \(record.release.names.baseline) again"))
  }

  /// An older node would send all its requests to the new selector at once.
  private mutating func guardSelector(_ put: ObjectPut, _ view: () -> ClusterView) {
    let service = ObjectKey(kind: .service, namespace: put.key.namespace, name: put.key.name)
    let key = ReleaseRecord.key(of: service)
    let written = auxiliary?.puts.first { $0.key == key }.flatMap { try? Release(decoding: $0.bytes) }
    guard auxiliary?.deletes.contains(key) != true, let release = written ?? ReleaseRecord(of: service, in: control)?.release,
      !release.primary.isEmpty, let selector = put.spec?.selector, selector != release.primary, selector != release.written
    else { return }
    let older = view().liveOlderNodes.map(\.string)
    guard !older.isEmpty else { return }
    refuse(
      service.description,
      "the version of \(older.joined(separator: ", ")) knows no releases, and would send all requests to the new selector",
      hint: "upgrade first, or use mesh-node rollout start, which waits for that")
  }

  /// After the change.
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

  private mutating func conclude() {
    if auxiliary?.isWithinLimits == false { refuse("", "too many Canaries for one change", hint: "apply it in several parts") }
    guard !findings.isEmpty else { return }
    var reply = decision.reply
    reply.findings += findings
    reply.isAccepted = !findings.contains { $0.severity == .error }
    decision = ConfigurationDecision(puts: decision.puts, deletes: decision.deletes, reply: reply)
  }
}

extension RecordKey {
  fileprivate func isOf(_ kind: ObjectKind) -> Bool { self.kind == kind.rawValue && group == kind.group }
}

extension ObjectPut {
  fileprivate var spec: MeshObject.Spec? { (try? MeshObject.decode(canonical: bytes))?.spec }
}
