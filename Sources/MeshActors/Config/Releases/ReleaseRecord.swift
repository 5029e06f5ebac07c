import Consensus
import Inspection
import MeshCompiler
import MeshObjects
import Primitives

/// One Service's release as stored in the Raft log, with the objects that it depends on.
public struct ReleaseRecord: Sendable {
  package static let kind: MeshRecords.Kind = .served("Release")

  public let service: ObjectKey
  public let release: Release

  public init(service: ObjectKey, release: Release) {
    self.service = service
    self.release = release
  }

  /// Reads the Service's release. Returns nil if the Service has no Canary.
  public init?(of service: ObjectKey, in control: ControlState) {
    guard let stored = control.auxiliary.mesh[Self.kind][Self.key(of: service)],
      let release = try? Release(decoding: stored.bytes)
    else { return nil }
    self.init(service: service, release: release)
  }

  /// Returns all releases, sorted by their Services.
  public static func all(in control: ControlState) -> [ReleaseRecord] {
    control.auxiliary.mesh[kind].keys.compactMap(service).sorted().compactMap { ReleaseRecord(of: $0, in: control) }
  }

  /// The key of a release's record. It is outside the namespace, so that no team's quota can prevent a rollback.
  package static func key(of service: ObjectKey) -> RecordKey { kind.key(name: "\(service.namespace)/\(service.name)") }

  package static func service(of key: RecordKey) -> ObjectKey? {
    let parts = key.name.split(separator: "/")
    return parts.count == 2 ? ObjectKey(kind: .service, namespace: String(parts[0]), name: String(parts[1])) : nil
  }

  package var key: RecordKey { Self.key(of: service) }
  package var put: ObjectPut { ObjectPut(key: key, bytes: release.encoded) }
  public var canary: ObjectKey { ObjectKey(kind: .canary, namespace: service.namespace, name: release.canary) }
  /// The Service's namespace and name, such as `default/reviews`.
  public var id: String { key.name }

  /// Returns the versions of all records that a decision about this release reads.
  package func versions(in control: ControlState) -> [RecordKey: LogIndex] {
    Dictionary(uniqueKeysWithValues: [key, RecordKey(service), RecordKey(canary)].map { ($0, control.version(of: $0)) })
  }

  /// Returns the plan that the Canary describes, or nil if the Canary is gone or this version cannot read it.
  public func plan(in control: ControlState) -> ReleasePlan? {
    guard let object = control.objects[RecordKey(canary)].flatMap({ try? MeshObject.decode(canonical: $0.bytes) }),
      case .canary(let written) = object.spec, written.service == service.name
    else { return nil }
    var plan = ReleasePlan(weights: written.analysis.weights, interval: written.analysis.interval)
    plan.failureLimit = (100 - written.analysis.successRate) / 100
    plan.slowAfter = written.analysis.duration
    plan.deadline = written.progressDeadline
    plan.skipsAnalysis = written.skipsAnalysis
    plan.isSuspended = written.isSuspended
    plan.workloadsMin = CanaryCapacity.workloads(in: object.meta)
    return plan
  }

  /// Returns the Service's selector, which is empty if there is no such Service.
  public static func selector(of service: ObjectKey, in control: ControlState) -> Release.Selector {
    control.objects[RecordKey(service)]?.spec?.selector ?? [:]
  }

  package var sides: ServiceRelease {
    guard release.phase == .succeeded else { return ServiceRelease(primary: release.primary, candidate: release.candidate) }
    return ServiceRelease(primary: release.primary, candidate: [:], former: release.baseline)
  }
}

extension ObjectRecord {
  package var spec: MeshObject.Spec? { (try? MeshObject.decode(canonical: bytes))?.spec }
}

extension MeshObject.Spec {
  package var selector: Release.Selector? { if case .service(let service) = self { service.selector } else { nil } }
}
