import Cluster
import Consensus
import MeshActors
import MeshObjects
import Primitives

/// Executes one write with optimistic concurrency: reads, plans, commits if nothing changed, and otherwise retries.
struct ObjectWriter {
  let request: ResourceRequest
  let user: APIUser
  let catalog: Catalog
  let store: ObjectStore
  let node: KubernetesServer.Node
  private(set) var warnings: [String] = []

  enum Outcome {
    case created(APIObject)
    case object(APIObject)
    /// The Status of a deletion.
    case status(JSONValue)
  }

  private var resource: Resource { request.resource }

  mutating func perform() async throws -> Outcome {
    let isDeletion = request.verb == .delete || request.verb == .deleteCollection
    let body = isDeletion && !request.hasBody ? [:] : try request.body()
    // A JSON patch needs read permission, since `copy` and `test` can reveal values.
    if request.contentType == PatchType.json.rawValue {
      try user.authorize(.get, on: resource, request.objectName, denied: node.cluster.denied)
    }
    for _ in 0..<KubernetesLimits.writeAttemptsMax {
      warnings = []
      if let outcome = try await isDeletion ? delete(options: body.withoutNulls) : write(body) { return outcome }
    }
    throw StatusError.modified(resource, request.name ?? "")
  }

  // MARK: Create, update, patch

  /// One attempt to create, update or patch. Returns nil if a concurrent write got in the way, so that the caller tries again.
  private mutating func write(_ sent: JSONValue) async throws -> Outcome? {
    var body = sent
    let name = name(in: body)
    let reading = try await store.get(resource, name)
    var live = try base(reading.objects.first, named: name, for: body)
    if resource.inertKind == .controller, let shown = live,
      let stored = reading.mesh.control.entry(resource.key(name)).json(as: resource, in: reading.mesh)
    {
      // Reads show the workload count in place of the written replicas, and clients send that value back in an update.
      if request.verb == .update, body[at: "spec", "replicas"] == shown.json[at: "spec", "replicas"] {
        body[at: "spec", "replicas"] = stored[at: "spec", "replicas"]
      }
      live = APIObject(stored, version: shown.version, written: shown.written)
    }
    if request.isStatus, resource.view != .serviceEntryStatus, reading.computed.overlays[name] != nil {
      throw StatusError(.methodNotAllowed, resource, name.name, "is served by the mesh, which computes its status")
    }
    let uid = APIObject.uid(of: TransactionID.random().description)
    var update = ObjectUpdate(request: request, name: name, live: live, newUID: uid, now: reading.mesh.now)
    let object = try update.result(of: body)
    warnings += update.warnings
    if object.lastApplied?[annotation: MeshView.annotation] != nil { throw readOnly(name) }
    let namespace = reading.mesh.control.objects[RecordKey(ObjectKey(kind: .namespace, namespace: "", name: name.namespace))]
    try ObjectValidation.check(object, replacing: live?.json, as: resource, in: catalog, namespace: namespace?.json)
    if !request.isStatus, let warning = resource.inertWarning(for: object, in: namespace?.json) { warnings.append(warning) }
    let isDryRun = try request.isDryRun()
    let transaction = try await plan(object, reading)
    guard try await commit(transaction, about: name, isDryRun: isDryRun) else { return nil }
    let stored =
      isDryRun || transaction.isEmpty
      ? nil : try await store.firstWrite(of: resource, name, after: reading.mesh.control.storeRevision)
    let result =
      stored ?? APIObject(reading.computed.completing(object), version: live?.version ?? ResourceVersion(.zero), written: .zero)
    return live == nil ? .created(result) : .object(result)
  }

  private func name(in body: JSONValue) -> ObjectName {
    var name = request.objectName
    if request.verb == .create { name.name = body.objectName.name }
    if name.name.isEmpty, let prefix = body[metadata: "generateName"]?.string {
      name.name = prefix + String((0..<5).compactMap { _ in "bcdfghjklmnpqrstvwxz2456789".randomElement() })
    }
    return name
  }

  /// The object that the request changes; nil when it creates one.
  private func base(_ found: APIObject?, named name: ObjectName, for body: JSONValue) throws -> APIObject? {
    let isView = found?.isView == true
    if request.verb != .update, body[annotation: MeshView.annotation] != nil { throw readOnly(name) }
    if request.verb == .create {
      let isImplied = isView && resource.view?.isImplied == true
      guard found == nil || isImplied else {
        throw StatusError(.alreadyExists, resource, name.name, "already exists")
      }
      return nil
    }
    let mayCreate = request.isApply && !request.isStatus
    guard found != nil || mayCreate else {
      throw StatusError(.notFound, resource, name.name, "not found")
    }
    guard isView else { return found }
    // A computed object can be written in two ways: an apply replaces an implied one, and any edit stores one that yields.
    let replacesImplied = resource.view?.isImplied == true && (request.isApply || body.lastApplied != nil)
    guard !request.isStatus, replacesImplied || resource.view?.yieldsToChanges == true else { throw readOnly(name) }
    return replacesImplied && request.isApply ? nil : found
  }

  private func readOnly(_ name: ObjectName) -> StatusError {
    let reason =
      resource.isDefinition ? "is built in" : "is a read-only view of the mesh's state (annotation \(MeshView.annotation))"
    let advice = resource.inertKind == nil ? "" : "; \(MeshView.advice)"
    return StatusError(.methodNotAllowed, resource, name.name, "\(reason), and cannot be written\(advice)")
  }

  /// The transaction that stores the object without its computed fields, or deletes it if it has lost its last finalizer.
  private func plan(_ shown: JSONValue, _ reading: ObjectStore.Reading) async throws -> Transaction {
    let mesh = reading.mesh
    let name = shown.objectName
    if shown.isTerminating, shown.finalizers.isEmpty {
      var deletion = Deletion(in: mesh, catalog: catalog, by: user)
      try deletion.delete(resource.key(name), isFinalized: true)
      return deletion.transaction
    }
    let old = mesh.control.entry(resource.key(name)).json(as: resource, in: mesh)
    var object = shown
    // Clients send computed fields back as they read them.
    if !resource.isDefinition, let computed = reading.computed.overlays[name] ?? reading.computed.views[name] {
      if request.isStatus {
        for field in (computed["status"]?.members ?? [:]).keys { object[at: "status", field] = nil }
      } else {
        object[at: "status"] = old?["status"]
      }
      if object[at: "spec", "clusterIP"] == computed[at: "spec", "clusterIP"] { object[at: "spec", "clusterIP"] = nil }
    }
    var transaction = Transaction(on: mesh.control)
    transaction.put(object, replacing: old, as: resource)
    if resource.isCustom { transaction.depend(on: Catalog.definitions.key(ObjectName(name: resource.qualifiedName))) }
    guard old == nil else { return transaction }
    try checkOwners(of: object, in: mesh)
    if resource.isEvent { try await expireEvents(in: &transaction) }
    return transaction
  }

  /// Dependents are collected only when their owner is deleted, so one created afterwards would never be removed.
  private func checkOwners(of object: JSONValue, in mesh: MeshState) throws {
    func isGone(_ owner: JSONValue) -> Bool {
      let apiVersion = owner.string(at: "apiVersion")
      let kind = catalog.resources.first {
        $0.kind == owner.string(at: "kind") && $0.versions.map($0.apiVersion).contains(apiVersion)
      }
      guard let kind else { return false }
      let name = ObjectName(namespace: kind.isNamespaced ? object.objectName.namespace : "", name: owner.string(at: "name"))
      let uid = mesh.control.entry(kind.key(name)).json(as: kind, in: mesh)?[metadata: "uid"] ?? mesh.viewUID(kind.kind, name)
      return uid != owner["uid"]
    }
    guard !object.owners.isEmpty, object.owners.allSatisfy(isGone) else { return }
    throw StatusError.invalid(
      resource, object.objectName.name, [.init(field: "metadata.ownerReferences", message: "none of the owners exists")])
  }

  /// Deletes the oldest Events while they are too many for one more, or too old.
  private func expireEvents(in transaction: inout Transaction) async throws {
    let reading = try await store.list(resource, nil)
    let events = reading.objects.filter { !user.isTeam || $0.name.namespace == request.namespace }
    let surplus = events.count + 1 - (user.isTeam ? KubernetesLimits.teamEventsMax : KubernetesLimits.eventsMax)
    for (rank, event) in events.sorted(by: { $0.written < $1.written }).enumerated() {
      let times = event.json.items(at: "metadata", "managedFields").compactMap { Timestamp.seconds($0["time"]) }
      guard rank < surplus || reading.mesh.now - (times.max() ?? 0) > KubernetesLimits.eventSecondsMax else { return }
      transaction.discardAuxiliary(resource.key(event.name))
    }
  }

  // MARK: Delete

  /// One attempt to delete an object or a collection. Returns nil if a concurrent write got in the way.
  private mutating func delete(options: JSONValue) async throws -> Outcome? {
    let name = request.objectName
    let isSingle = request.verb == .delete
    let reading = try await isSingle ? store.get(resource, name) : store.list(resource, ObjectSelector(request))
    // Of the views, only an implied namespace can be deleted, by deleting its content.
    let targets = reading.objects.filter { !$0.isView || resource.view == .namespaces }
    if isSingle, targets.isEmpty {
      throw reading.objects.allSatisfy(request.hides)
        ? StatusError(.notFound, resource, name.name, "not found") : readOnly(name)
    }
    var deletion = Deletion(in: reading.mesh, catalog: catalog, by: user)
    for target in targets {
      try target.check(preconditions: options["preconditions"] ?? [:], as: resource)
      try deletion.delete(resource.key(target.name), orphans: try orphans(options))
    }
    let isDryRun = try request.isDryRun(options: options)
    guard try await commit(deletion.transaction, about: name, isDryRun: isDryRun) else { return nil }
    var status: JSONValue = ["kind": "Status", "apiVersion": "v1", "metadata": [:], "status": "Success"]
    guard isSingle, let target = targets.first else { return .status(status) }
    if !target.json.finalizers.isEmpty {
      let stored = isDryRun ? nil : try await store.firstWrite(of: resource, name, after: target.written)
      let marked = Deletion.terminating(target.json, at: reading.mesh.now)
      return .object(stored ?? APIObject(marked, version: target.version, written: target.written))
    }
    // Typed clients expect the object for these kinds.
    if [.service, .serviceAccount].contains(resource.configurationKind) { return .object(target) }
    status[at: "details"] = .stringMap([
      "name": name.name, "group": resource.group, "kind": resource.plural, "uid": target.json.uid,
    ])
    return .status(status)
  }

  private func orphans(_ options: JSONValue) throws -> Bool {
    switch options["propagationPolicy"]?.plainText ?? request.query["propagationPolicy"] {
    case nil: options["orphanDependents"] == true || request.query.flag("orphanDependents")
    case "Orphan": true
    case "Background", "Foreground": false
    default: throw StatusError(.badRequest, "propagationPolicy is Background, Foreground or Orphan")
    }
  }

  // MARK: Commit

  /// Returns false after a conflicting write. Either way, this node has then applied the committed state.
  private mutating func commit(_ transaction: Transaction, about name: ObjectName, isDryRun: Bool) async throws -> Bool {
    guard !transaction.isEmpty else { return true }
    let change = try transaction.change(author: "\(user.name) at node \(node.cluster.local.name)", isDryRun: isDryRun)
    let deadline = ContinuousClock.now + KubernetesLimits.writeTimeout
    var timed: ConfigChange = change
    timed.deadline = deadline
    let reply = try await node.configuration.submit(timed, deadline: deadline)
    let findings = user.visible(reply.findings)
    guard reply.isAccepted || reply.findings.contains(where: { $0.code == Finding.Code.conflict }) else {
      let errors = findings.filter { $0.severity == .error }
      if let denied = reply.denial(of: .kubernetesUser(user.name)) { node.cluster.denied(denied) }
      throw StatusError.invalid(
        resource, name.name, errors.map { .init(field: $0.path.description, message: "\($0.text) [\($0.code)]") })
    }
    let shown = findings.filter { $0.severity == .warning || ($0.code == Finding.Code.notEnforced && !$0.listsUnreadKeys) }
    warnings += shown.map { "\($0.code) \($0.object) \($0.path): \($0.text)" }
    if reply.isAccepted, isDryRun { return true }
    if reply.isAccepted { node.audit(change, reply, user) }
    do { try await node.catchUp() } catch  where reply.isAccepted {
      throw StatusError(.timeout, "the change was committed, but has not reached this node in time")
    }
    return reply.isAccepted
  }
}

extension Finding {
  fileprivate var text: String { reason + (hint.map { "; \($0)" } ?? "") }
}
