import Cluster
import Consensus
import Membership
import MeshActors
import MeshObjects
import Networking
import Primitives
import SnapshotModel

/// Computes views, and keeps the decoded configuration that several of them read.
struct ViewBuilder {
  /// The release of the Gateway API that istioctl and controllers look for on its definitions.
  private static let gatewayBundle = (annotation: "gateway.networking.k8s.io/bundle-version", version: "v1.6.0")

  private var decoder = DecodedObjects()
  private var decoded: [ObjectKind: [ObjectName: StoredObject]] = [:]
  private var gateways: (inputs: MeshState.ViewInputs, status: GatewayAPI.Status)?

  mutating func compute(_ view: MeshView, for resource: Resource, in mesh: MeshState) -> ComputedObjects {
    switch view {
    case .nodes: ComputedObjects(views: mesh.nodeViews)
    case .pods: ComputedObjects(views: mesh.podViews)
    case .deployments, .otherControllers: mesh.controllerViews(of: resource)
    case .namespaces: Self.namespaces(mesh)
    case .services: ServiceViews(mesh: mesh, stored: objects(.service, mesh)).services(resource)
    case .endpoints: ComputedObjects(views: ServiceViews(mesh: mesh, stored: objects(.service, mesh)).endpoints)
    case .endpointSlices: ComputedObjects(views: ServiceViews(mesh: mesh, stored: objects(.service, mesh)).slices)
    case .rootCertificate: ComputedObjects(views: [Self.rootCertificate(mesh)])
    case .definitions: ComputedObjects(views: Catalog.builtIn.filter(\.isExtension).map { Self.definition(of: $0, mesh) })
    case .gatewayStatus: gatewayStatus(of: resource, mesh)
    case .certificateStatus: mesh.certificateViews(of: resource)
    case .serviceEntryStatus:
      Self.status(of: objects(.serviceEntry, mesh)) { entry in
        .status(of: entry.object.allocatedAddresses { mesh.control.addresses[$0]?.description })
      }
    }
  }

  private mutating func objects(_ kind: ObjectKind, _ mesh: MeshState) -> [ObjectName: StoredObject] {
    func name(_ key: ObjectKey) -> ObjectName { ObjectName(namespace: key.namespace, name: key.name) }
    let written: [StoredObject]
    switch decoder.change(to: mesh.control, secrets: mesh.secrets) {
    case .everything(let all):
      decoded = [:]
      written = all
    case .some(let gone, let put):
      for key in gone { decoded[key.kind]?[name(key)] = nil }
      written = put
    }
    for object in written { decoded[object.key.kind, default: [:]][name(object.key)] = object }
    return decoded[kind] ?? [:]
  }

  private static func status(of objects: [ObjectName: StoredObject], _ status: (StoredObject) -> YAMLNode?) -> ComputedObjects {
    var computed = ComputedObjects()
    computed.overlays = objects.compactMapValues { object in
      status(object).flatMap { JSONValue($0) }.map { .object(["status": $0]) }
    }
    return computed
  }

  private mutating func gatewayStatus(of resource: Resource, _ mesh: MeshState) -> ComputedObjects {
    let own = resource.configurationKind.map { objects($0, mesh) } ?? [:]
    if !own.isEmpty, gateways?.inputs != mesh.viewInputs {
      let status = GatewayAPI.Status(
        objects: DiscoveredNamespaces.visible(decoded.values.flatMap(\.values)), services: mesh.snapshot?.services ?? [],
        domain: mesh.domain, address: mesh.local.address.host, secondAddress: mesh.local.hosts.second,
        fleet: mesh.cluster.fleet(seenFrom: mesh.local.name, mesh.gatewayVIPs),
        teams: mesh.control.rights.teamNames,
        after: gateways?.status.times ?? GatewayAPI.ConditionTimes(), at: mesh.now)
      gateways = (mesh.viewInputs, status)
    }
    return Self.status(of: own) { gateways?.status.status(of: $0.key) }
  }

  /// A namespace exists as soon as an object of the configuration, a workload or a team names it.
  private static func namespaces(_ mesh: MeshState) -> ComputedObjects {
    var names = Set(MeshView.permanentNamespaces + mesh.workloads.map(\.record.namespace)).union(mesh.control.rights.teamNames)
    for key in mesh.control.objects.keys { names.insert(key.kind == ObjectKind.namespace.rawValue ? key.name : key.namespace) }
    var computed = ComputedObjects()
    for name in names.subtracting([""]).map({ ObjectName(name: $0) }) {
      let labels = ["kubernetes.io/metadata.name": name.name]
      let fields: JSONValue = ["metadata": ["labels": .stringMap(labels)], "status": ["phase": "Active"]]
      computed.views[name] = mesh.view("Namespace", name, labels: labels, fields)
      computed.overlays[name] = fields
    }
    return computed
  }

  private static func rootCertificate(_ mesh: MeshState) -> JSONValue {
    let pem = mesh.control.signingAuthorities.flatMap(\.pem)
    let name = ObjectName(namespace: MeshView.systemNamespace, name: "istio-ca-root-cert")
    return mesh.view("ConfigMap", name, ["data": ["root-cert.pem": .string(String(decoding: pem, as: UTF8.self))]])
  }

  private static func definition(of resource: Resource, _ mesh: MeshState) -> JSONValue {
    let versions = resource.versions.map { version -> JSONValue in
      [
        "name": .string(version), "served": true, "storage": .bool(version == resource.versions[0]),
        "schema": ["openAPIV3Schema": OpenAPI.builtInSchema(resource)],
      ]
    }
    let names: JSONValue = [
      "kind": .string(resource.kind), "listKind": "\(resource.kind)List", "plural": .string(resource.plural),
      "singular": .string(resource.singular), "shortNames": .strings(resource.shortNames),
      "categories": .strings(resource.categories),
    ]
    let spec: JSONValue = [
      "group": .string(resource.group), "scope": .string(resource.scope), "names": names, "versions": .array(versions),
    ]
    var object = mesh.view(Catalog.definitions.kind, ObjectName(name: resource.qualifiedName), ["spec": spec])
    object[at: "status"] = CustomResourceDefinition(object).status
    if resource.group == GatewayAPI.group { object[annotation: gatewayBundle.annotation] = .string(gatewayBundle.version) }
    return object
  }
}
