import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import HTTPCodec
import MeshActors
import MeshObjects
import Networking
import Primitives
import SnapshotModel

/// Reads the stored objects and their history as this node has applied them.
struct ConfigurationReader {
  let cluster: ClusterRuntime
  let settings: NodeSettings
  let snapshots: SnapshotPublisher
  let features: ServedFeatures
  let configurationClient: ConfigurationClient
  let gatewayConditions: GatewayConditions
  let clock: WallClock

  private typealias Stored = (key: RecordKey, object: ObjectRecord)

  private static func asked(_ filter: ObjectFilter, in control: ControlState) -> [Stored] {
    control.objects.inKeyOrder(where: filter.admits)
  }

  /// Every object as YAML that can be applied again. There may be tens of thousands: each core writes a part of them.
  func export(_ query: QueryParameters) async throws -> HTTPResponse {
    let hasSecrets = query["secrets"] != "false"
    let all = Self.asked(try ObjectFilter(query), in: cluster.view.control)
    let parts = stride(from: 0, to: all.count, by: AdminLimits.exportedAtOnce).map {
      all[$0..<min($0 + AdminLimits.exportedAtOnce, all.count)]
    }
    let texts = await askAll(parts) { Self.yaml($0, hasSecrets: hasSecrets) }.map(\.value)
    var body = Allocator.room(of: texts.reduce(0) { $0 + $1.count + "---\n".utf8.count })
    for text in texts where !text.isEmpty {
      if !body.isEmpty { body += "---\n".utf8 }
      body += text
    }
    return HTTPResponse(status: 200, headers: [HTTPField("content-type", "application/yaml")], body: body)
  }

  private static func yaml(_ objects: ArraySlice<Stored>, hasSecrets: Bool) -> [UInt8] {
    var text: [UInt8] = []
    for (key, stored) in objects {
      guard let kind = ObjectKind(rawValue: key.kind), hasSecrets || kind != .secret,
        let document = ShownObject.yaml(canonical: stored.bytes, kind: kind)
      else { continue }
      if !text.isEmpty { text += "---\n".utf8 }
      text += document
    }
    return text
  }

  func objects(_ query: QueryParameters) async throws -> [StoredObjectInfo] {
    let filter = try ObjectFilter(query)
    if query["consistent"] == "true" { try await configurationClient.reachDecided(deadline: .now + .seconds(10)) }
    let control = cluster.view.control
    let asked = Self.asked(filter, in: control)
    let form = query["form"].flatMap(ObjectForm.init)
    let listening: [String] = [ObjectKind.kubernetesGateway, .listenerSet].map(\.rawValue)
    let hasStatus = asked.contains {
      GatewayAPI.Status.groups.contains($0.key.group) && (form != .row || listening.contains($0.key.kind))
    }
    var status = ObjectStatus(gateways: hasStatus ? await gatewayStatus() : nil, control: control)
    if form != .row, asked.contains(where: { $0.key.group == CertManager.group }) {
      status.certificates = CertificateReports(cluster.view, at: clock.seconds)
    }
    if asked.contains(where: { ObjectKind(rawValue: $0.key.kind).map(GuardCoverage.guardKinds.contains) == true }) {
      status.guardsWithGaps = guardsWithGaps
    }
    return asked.compactMap { StoredObjectInfo($0.key, $0.object, status, form: form) }
  }

  /// The status that the mesh adds to written objects.
  func objectStatus() async -> ObjectStatus {
    ObjectStatus(
      gateways: await gatewayStatus(), control: cluster.view.control,
      certificates: CertificateReports(cluster.view, at: clock.seconds),
      guardsWithGaps: guardsWithGaps)
  }

  private var guardsWithGaps: Set<ObjectKey> { Set(features.guards.gaps.map(\.key)) }

  /// The status of Gateway API objects; nil where there are none.
  func gatewayStatus() async -> GatewayAPI.Status? {
    let control = cluster.view.control
    guard GatewayAPI.Status.groups.contains(where: control.objects.hasAny) else { return nil }
    let objects = control.sortedObjects.compactMap { key, stored in
      (try? MeshObject(key, stored, openedBy: cluster.secrets)).map {
        StoredObject($0, created: stored.created.number)
      }
    }
    let snapshot = await snapshots.serving?.snapshot
    return gatewayConditions.follow { times in
      GatewayAPI.Status(
        objects: DiscoveredNamespaces.visible(objects), services: snapshot?.services ?? [], domain: settings.domain,
        address: settings.address, secondAddress: settings.secondAddress,
        fleet: cluster.view.fleet(seenFrom: settings.name, features.gatewayVIPs),
        teams: control.rights.teamNames,
        after: times, at: clock.seconds)
    }
  }

  /// Newest first.
  func history() -> [RevisionInfo] {
    let control = cluster.view.control
    var exists = Set(control.objects.keys)
    return control.revisions.all.reversed().map { revision in
      let changes = revision.changes.map { change in
        let action =
          if change.before == nil { "created" } else if exists.contains(change.key) { "configured" } else { "deleted" }
        return RevisionInfo.Change(
          action: action, kind: change.key.kind, namespace: change.key.namespace, name: change.key.name)
      }
      // Goes back in time: objects that the revision created did not exist before it, and those that it deleted did.
      for change in revision.changes {
        if change.before == nil { exists.remove(change.key) } else { exists.insert(change.key) }
      }
      return RevisionInfo(
        revision: revision.number.number, previous: revision.previous.number, author: revision.author, changes: changes)
    }
  }
}
