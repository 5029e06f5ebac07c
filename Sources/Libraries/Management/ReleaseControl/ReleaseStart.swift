import AdminProtocol
import Consensus
import Inspection
import MeshActors
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel

/// Plans the change for `rollout start`: a Canary, a Service that selects the old version, and a release record that names the
/// new version.
///
/// The Service selects the new version only after that version is promoted. So an aborted release leaves nothing behind.
struct ReleaseStart {
  private static let label: String = "version"

  let request: ReleaseRequest
  let control: ControlState
  /// The workloads in the Service's namespace.
  let workloads: [WorkloadRecord]
  /// The Service as this node compiled it, which may exist only because workloads imply it.
  let compiled: Service?

  private var service: ObjectKey { ObjectKey(kind: .service, namespace: request.namespace, name: request.service) }

  /// Narrows the Service to the old version, and begins the release of the new one unless it is under way already. Without
  /// `force`, it refuses if narrowing the selector, or ending another release, would break calls.
  func change(author: String, at now: UInt64) throws(AdminFailure) -> ConfigChange {
    for version in [request.to, request.from].compactMap(\.self) {
      let problem = version.isEmpty ? "it is empty" : NameForm.labelProblem(key: Self.label, value: version)
      if let problem { throw AdminFailure.invalid("'\(version.prefix(80))' is not a version: \(problem)") }
    }
    let stored = ReleaseEntry.document(service, in: control)
    guard let document = stored ?? impliedService else {
      throw AdminFailure(code: .notFound, message: "there is no \(service); see: mesh-node services")
    }
    let selector = stored == nil ? ["app": request.service] : ReleaseRecord.selector(of: service, in: control)
    guard !selector.isEmpty else {
      throw AdminFailure.invalid("\(service) has no selector; give it one, such as app: \(request.service)")
    }
    var release = ReleaseRecord(of: service, in: control)?.release ?? Release(canary: request.service, selector: selector)
    var documents: [JSONValue] = []
    // Three selectors: `promoted` serves now, `primary` is that narrowed to the old version, and `candidate` selects the new
    // one.
    let promoted = release.primary.isEmpty ? selector : release.primary
    let primary = try self.primary(within: promoted)
    let candidate = primary.merging([Self.label: request.to]) { $1 }
    if primary != promoted, request.force != true,
      let harm = SelectorForecast(of: service, in: control, workloads: workloads)
        .harm(from: promoted, to: primary, named: primary[Self.label] ?? "", keeping: candidate)
    {
      throw AdminFailure.invalid(
        "\(service) has to select \(primary[Self.label] ?? "") alone, but \(harm); nothing was changed, and --force goes ahead")
    }
    if release.phase.isUnderWay, release.candidate != candidate, request.force != true,
      let harm = SelectorForecast(of: service, in: control, workloads: workloads).harm(ofAborting: release)
    {
      throw AdminFailure.invalid(
        "this would end the release of \(release.names.candidate), but \(harm); nothing was changed, and --force goes ahead")
    }
    release.written = selector
    if primary != release.primary || stored == nil {
      release = Release(canary: release.canary, selector: primary)
      documents.append(document.setting(["spec", "selector"], to: .object(primary.mapValues { .string($0) })))
    }
    if !release.phase.isUnderWay || release.candidate != candidate { release.begin(candidate, at: now) }
    let record = ReleaseRecord(service: service, release: release)
    let entry = ReleaseEntry(record, over: control)
    documents.append(entry.annotated(try canary(record.canary)))
    return entry.change(writing: documents, author: "\(author): \(entry.event)")
  }

  /// Warnings about effects that may surprise the user.
  var warnings: [String] {
    var warnings: [String] = []
    if !droppedVersions.isEmpty {
      warnings.append(
        "\(request.service) no longer selects \(droppedVersions.joined(separator: ", ")); to restore the selector, "
          + "run: mesh-node rollback \(control.revision.number)")
    }
    if let last = ReleaseRecord(of: service, in: control)?.release, last.phase == .failed,
      last.candidate[Self.label] == request.to
    {
      warnings.append("\(request.to) gets requests again, after its last release was rolled back: \(last.message)")
    }
    return warnings
  }

  /// The running versions that stand behind the Service now, and are neither the old nor the new one.
  private var droppedVersions: [String] {
    guard let from = request.from else { return [] }
    let selector = ReleaseRecord(of: service, in: control)?.release.primary ?? ReleaseRecord.selector(of: service, in: control)
    return versions(behind: selector).subtracting([from]).sorted().map { $0.isEmpty ? "workloads without a version" : $0 }
  }

  /// The selected versions, except the new one. Workloads without a version yield an empty string.
  private func versions(behind selector: Release.Selector) -> Set<String> {
    let sides = ServiceRelease(primary: selector, candidate: [:])
    let behind = workloads.filter { sides.side(of: $0, behind: request.service) != nil }
    return Set(behind.map { $0.labels[Self.label] ?? "" }).subtracting([request.to])
  }

  /// The promoted selector, narrowed to one version.
  private func primary(within promoted: Release.Selector) throws(AdminFailure) -> Release.Selector {
    if let version = promoted[Self.label] {
      guard version != request.to else { throw AdminFailure.invalid("\(request.service) serves \(version) already") }
      guard request.from == nil || request.from == version else {
        throw AdminFailure.invalid("\(request.service) serves \(version); leave --from out")
      }
      return promoted
    }
    let others = versions(behind: promoted)
    guard let version = request.from ?? (others.count == 1 ? others.first : nil), others.contains(version), !version.isEmpty
    else {
      let running = others.sorted().map { $0.isEmpty ? "workloads without a version" : $0 }.joined(separator: ", ")
      throw AdminFailure.invalid(
        "name the running version that \(request.to) replaces with --from; beside it, \(request.service) has "
          + (running.isEmpty ? "no workloads" : running))
    }
    return promoted.merging([Self.label: version]) { $1 }
  }

  /// A Service object, still without a selector, for a service that only workloads imply.
  private var impliedService: JSONValue? {
    guard let compiled else { return nil }
    let ports = compiled.declaredPorts.map { port -> JSONValue in
      // A name such as the default `http` would declare a protocol that nobody has stated.
      let isNeutral = !port.name.isEmpty && (port.protocol != .auto || PortProtocol(portName: port.name, number: 0) == .auto)
      let name = isNeutral ? port.name : "port-\(port.number)"
      return JSONValue.object(["name": .string(name), "port": number(port.number)])
        .setting(["appProtocol"], to: port.protocol == .auto ? nil : .string(port.protocol.rawValue))
    }
    return head(of: service).setting(["spec", "ports"], to: .array(ports))
  }

  /// The stored Canary or a new one, with the request's options written into it.
  private func canary(_ key: ObjectKey) throws(AdminFailure) -> JSONValue {
    let target = ["apiVersion": "v1", "kind": "Service", "name": request.service]
    var canary =
      ReleaseEntry.document(key, in: control)
      ?? head(of: key).setting(["spec", "provider"], to: .string(Canary.provider))
      .setting(["spec", "targetRef"], to: .object(target.mapValues { .string($0) }))
    guard canary["spec"]?["targetRef"]?["name"]?.string == request.service else {
      throw AdminFailure.invalid("\(key) is for another Service; write a Canary of another name for this one")
    }
    func set(_ name: String, _ value: JSONValue?) { canary = canary.setting(["spec", "analysis", name], to: value) }
    func set(metric name: String, _ bound: String, _ value: String) {
      let others = canary["spec"]?["analysis"]?["metrics"]?.array?.filter { $0["name"]?.string != name } ?? []
      set("metrics", .array(others + [.object(["name": .string(name), "thresholdRange": .object([bound: .number(value)])])]))
    }
    if let seconds = request.intervalSeconds { set("interval", .string("\(seconds)s")) }
    for case (let name, let weight?) in [("stepWeight", request.stepWeight), ("maxWeight", request.maxWeight)] {
      set(name, number(weight))
      set("stepWeights", nil)
    }
    if let rate = request.successRate { set(metric: "request-success-rate", "min", "\(rate)") }
    if let most = request.durationMilliseconds { set(metric: "request-duration", "max", "\(most)") }
    guard let count = request.minWorkloads else { return canary }
    return canary.setting(["metadata", "annotations", CanaryCapacity.annotation], to: .string("\(count)"))
  }

  private func head(of key: ObjectKey) -> JSONValue {
    .object([
      "apiVersion": .string(key.kind.apiVersion), "kind": .string(key.kind.documentKind),
      "metadata": .object(["name": .string(key.name), "namespace": .string(key.namespace)]),
    ])
  }

  private func number(_ value: some BinaryInteger) -> JSONValue { .number(String(value)) }
}
