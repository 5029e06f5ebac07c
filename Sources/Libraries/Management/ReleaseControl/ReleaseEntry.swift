import Consensus
import Inspection
import MeshActors
import MeshObjects
import Primitives

/// One entry of the log that moves a release. The log refuses it if the record, the Service or the Canary were written meanwhile,
/// so each decision happens once.
struct ReleaseEntry: Sendable {
  /// The Canary annotation that changes when a release starts or ends, creating a revision that `history` shows.
  private static let annotation: String = "mesh-node.io/release"
  private static let limits = JSONValue.Limits(
    bytes: ControlLimits.objectBytesMax, depth: 64, values: 100_000)

  private let next: ReleaseRecord
  private let control: ControlState

  init(_ next: ReleaseRecord, over control: ControlState) {
    self.next = next
    self.control = control
  }

  /// A change that writes only the release record, so that only a concurrent write can make it fail.
  func bareChange(author: String) -> ConfigChange {
    var records = AuxiliaryChange()
    records.puts = [next.put]
    records.preconditions = next.versions(in: control)
    var change = ConfigChange(.apply([], isStrict: false), namespace: next.service.namespace, author: author)
    change.auxiliary = records
    return change
  }

  /// A change that writes the release record, the Canary's Kubernetes status and the given objects.
  func change(writing documents: [JSONValue] = [], author: String) -> ConfigChange {
    var change = bareChange(author: author)
    change.operation = .apply(documents.map { ConfigSource(name: "release", bytes: $0.text) }, isStrict: false)
    change.auxiliary?.puts.append(ObjectPut(key: RecordKey(next.canary), bytes: metadata.setting(["status"], to: status).text))
    return change
  }

  /// The end of a release as a revision. After a promotion, the Service selects the candidate.
  func endingChange(author: String) -> ConfigChange {
    var release = next.release
    var documents = [JSONValue]()
    if let canary = Self.document(next.canary, in: control) { documents.append(annotated(canary)) }
    if release.phase == .succeeded, release.written != release.candidate, let service = Self.document(next.service, in: control)
    {
      release.written = release.candidate
      documents.append(service.setting(["spec", "selector"], to: .object(release.candidate.mapValues { .string($0) })))
    }
    return ReleaseEntry(ReleaseRecord(service: next.service, release: release), over: control)
      .change(writing: documents, author: "\(author): \(event)")
  }

  /// The change that undoes a promotion, as a new revision.
  func undoingChange(author: String) -> ConfigChange {
    let selector = JSONValue.object(next.release.baseline.mapValues { .string($0) })
    let documents = [
      Self.document(next.canary, in: control).map(annotated),
      Self.document(next.service, in: control)?.setting(["spec", "selector"], to: selector),
    ]
    return change(writing: documents.compactMap(\.self), author: "\(author): \(event)")
  }

  /// `v2 rolled back`
  var event: String {
    let release = next.release
    let word =
      if release.phase.isUnderWay { "started" } else if release.phase == .succeeded { "promoted" } else { "rolled back" }
    return "\(String(decoding: release.names.candidate.utf8.prefix(ReleaseLimits.authorNameMax), as: UTF8.self)) \(word)"
  }

  func annotated(_ canary: JSONValue) -> JSONValue {
    canary.setting(["metadata", "annotations", Self.annotation], to: .string("\(event) at \(time)"))
  }

  /// A stored object as it can be applied again.
  static func document(_ key: ObjectKey, in control: ControlState) -> JSONValue? {
    let object = control.objects[RecordKey(key)].flatMap { try? MeshObject.decode(canonical: $0.bytes) }
    return object.flatMap { try? JSONValue(parsing: $0.canonical, limits: limits) }
  }

  // MARK: The status

  /// Whether the Canary lacks its status, as a new one does, or one whose release a rollback has undone.
  var lacksStatus: Bool { metadata["status"]?["phase"]?.string != next.release.phase.rawValue }

  /// The auxiliary record of the Canary: the fields that only the Kubernetes API shows.
  private var metadata: JSONValue {
    let stored = control.auxiliary.records[RecordKey(next.canary)]
    return stored.flatMap { try? JSONValue(parsing: $0.bytes, limits: Self.limits) } ?? .object([:])
  }

  private var time: String { UTCTime.text(milliseconds: next.release.changed) }

  /// As Flagger writes it, so that `kubectl wait --for=condition=Promoted` and health checks of Flux and Argo CD work.
  private var status: JSONValue {
    let release = next.release
    let isPromoted =
      switch release.phase {
      case .initialized, .succeeded: "True"
      case .failed: "False"
      case .initializing, .waiting, .progressing: "Unknown"
      }
    let moment: JSONValue? = release.changed == 0 ? nil : .string(time)
    let condition = ["type": "Promoted", "status": isPromoted, "reason": release.phase.rawValue, "message": release.message]
    let conditions = [JSONValue.object(condition.mapValues { .string($0) }).setting(["lastTransitionTime"], to: moment)]
    return JSONValue.object([
      "phase": .string(release.phase.rawValue), "canaryWeight": .number("\(release.weight)"), "conditions": .array(conditions),
    ]).setting(["lastTransitionTime"], to: moment)
  }
}

extension JSONValue {
  /// Returns a copy with the value at the path replaced; nil removes it.
  package func setting(_ path: ArraySlice<String>, to value: JSONValue?) -> JSONValue {
    guard let name = path.first else { return self }
    var members: [String: JSONValue] = if case .object(let members) = self { members } else { [:] }
    members[name] = path.count == 1 ? value : (members[name] ?? .null).setting(path.dropFirst(), to: value)
    return .object(members)
  }
}
