import Cluster
import Consensus
import MeshObjects
import Primitives
import SnapshotModel

/// Filters out the objects that a safe start omits before they reach the compiler.
struct SafeFeed {
  private var safeStart: SafeStart?
  /// The objects suspected of causing the crashes. The set is final once the state reaches the revision that crashed.
  private var suspects: SafeStart.Suspects?
  private var closingFilters: Set<String> = []
  private var closedPlaces: [GatewayLogins.ClosedPlace] = []
  /// All stored objects within the size budget. Kept only while safe start omits an object that logins depend on.
  private(set) var unabridged: [StoredObject] = []
  /// The names of the omitted objects and filters; nil unless a safe start is in effect.
  private(set) var leftOut: [String]?

  init(_ safeStart: SafeStart?) {
    self.safeStart = safeStart
    leftOut = safeStart.map { $0.filters.sorted() }
  }

  /// Returns the objects for the compiler. During a safe start, the suspects are left out, or replaced by their earlier
  /// versions where that is allowed. Guards are added that refuse what the suspects might have refused.
  /// A change to a suspect ends the safe start.
  mutating func change(to control: ControlState, _ decoded: inout DecodedObjects, secrets: SecretSeal) -> DecodedObjects.Change
  {
    guard let safeStart, !decoded.isCurrent(control, secrets: secrets) else {
      return decoded.change(to: control, secrets: secrets)
    }
    let all = decoded.objects(of: control, secrets: secrets)
    let found = suspects ?? safeStart.suspects(in: control)
    if control.revision.number >= safeStart.revision {
      suspects = found
      if found.haveChanged(in: control) {
        self = SafeFeed(nil)
        return .everything(all)
      }
    }
    var served: [StoredObject] = []
    var suspected: [MeshObject] = []
    for stored in all {
      let key = RecordKey(stored.key)
      guard found.objects[key] != nil else {
        served.append(stored)
        continue
      }
      suspected.append(stored.object)
      if let old = found.earlier[key], ClosedGuards.mayFallBack(stored.key),
        let object = try? MeshObject.decode(canonical: old.bytes, opening: secrets.open)
      {
        served.append(StoredObject(object, created: old.created.number))
      }
    }
    let guards = ClosedGuards(for: suspected, beside: served, teams: control.rights.teamNames)
    closingFilters = guards.filters
    let concernsLogins = suspected.contains {
      LoginAttachments.kinds.contains($0.key.kind) || $0.key.kind == .requestAuthentication
    }
    unabridged = concernsLogins ? CompileBudget.fitting(all, domain: "") : []
    closedPlaces = Self.places(needing: suspected, among: all, teams: control.rights.teamNames)
    leftOut = safeStart.filters.sorted() + suspected.map(\.key.description)
    return .everything(served + guards.objects)
  }

  /// The places at gateways that have to be closed, because their access control depends on an object that is left out.
  private static func places(needing leftOut: [MeshObject], among all: [StoredObject], teams: Set<String>)
    -> [GatewayLogins.ClosedPlace]
  {
    let missing = Set(leftOut.map(\.key).filter { LoginAttachments.kinds.contains($0.kind) && $0.kind != .securityPolicy })
    if missing.isEmpty { return [] }
    let guarded = all.flatMap { stored -> [ObjectKey] in
      guard case .authorizationPolicy(let policy) = stored.object.spec else { return [] }
      return policy.target.references.filter { $0.kind == "Gateway" }.map {
        ObjectKey(kind: .kubernetesGateway, namespace: stored.key.namespace, name: $0.name)
      }
    }
    return LoginAttachments(CompileBudget.fitting(all, domain: ""), teams: teams, withoutPolicies: true)
      .places(needing: missing, guardedGateways: Set(guarded), teams: teams)
  }

  /// Marks the filters that must not run, and blocks the traffic that has lost its access control.
  func restricting(_ snapshot: MeshSnapshot) -> MeshSnapshot {
    guard let safeStart else { return snapshot }
    return snapshot.closing(closedPlaces) { binding in
      var binding = binding
      let closes = closingFilters.contains(binding.filter.name)
      if closes || safeStart.filters.contains(binding.filter.name) {
        binding.filter.withholding = "the safe start leaves it out"
      }
      guard closes else { return [binding] }
      var ofConnections = binding
      ofConnections.filter.name += " (connections)"
      ofConnections.filter.isNetwork = true
      return [binding, ofConnections]
    }
  }
}

extension MeshSnapshot {
  fileprivate func closing(
    _ places: [GatewayLogins.ClosedPlace], replacingFilters replacement: (FilterBinding) -> [FilterBinding]
  ) -> MeshSnapshot {
    var local = localWorkloads
    for index in local.indices { local[index].filters = local[index].filters.flatMap(replacement) }
    var own = gateways
    var envoys = envoyGateways
    for index in own.indices where !places.isEmpty && !own[index].table.ports.isEmpty {
      var logins = own[index].access.logins ?? GatewayLogins()
      logins.close(places)
      own[index].use(logins)
    }
    for index in envoys.indices where !places.isEmpty {
      envoys[index].table.close(because: "the safe start leaves out an access control of this host name") { _, host in
        places.contains { HostName.narrower($0.host, host) != nil }
      }
    }
    return MeshSnapshot(
      revision: revision, registryVersion: registryVersion, settings: settings, services: services, addressless: addressless,
      clusters: clusters, workloads: workloads, outbound: outbound, localWorkloads: local, gateways: own + envoys,
      tcp: tcp, inbound: inbound, sharing: sharing, leaving: leaving, changes: changes)
  }
}
