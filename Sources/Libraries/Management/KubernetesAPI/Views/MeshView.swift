import MeshObjects
import Primitives

/// The part of a resource that is computed from the mesh's state instead of being stored.
enum MeshView {
  case nodes, pods, deployments, otherControllers, namespaces, services, endpoints, endpointSlices
  case rootCertificate, definitions, gatewayStatus, serviceEntryStatus
  case certificateStatus

  /// Marks objects that are not stored.
  static let annotation = "mesh-node.io/view"
  static let advice = "workloads are started on their hosts with 'mesh-node run', nodes with 'mesh-node start'"
  static let systemNamespace = "istio-system"
  static let permanentNamespaces = ["default", systemNamespace]

  init?(of resource: Resource) {
    switch resource.kind {
    case "Node": self = .nodes
    case "Pod": self = .pods
    case "Deployment": self = .deployments
    case _ where resource.inertKind == .controller: self = .otherControllers
    case "Namespace": self = .namespaces
    case "Service": self = .services
    case "Endpoints": self = .endpoints
    case "EndpointSlice": self = .endpointSlices
    case "ConfigMap": self = .rootCertificate
    case "CustomResourceDefinition": self = .definitions
    case _ where resource.group == CertManager.group: self = .certificateStatus
    case "ServiceEntry": self = .serviceEntryStatus
    case _ where GatewayAPI.Status.groups.contains(resource.group) && resource.hasStatusSubresource && !resource.isCustom:
      self = .gatewayStatus
    default: return nil
    }
  }

  /// Whether the computed object is only a placeholder until an object of the same name is stored.
  var isImplied: Bool { self == .services || self == .deployments || self == .definitions || self == .certificateStatus }
  /// Whether any edit of the computed object, such as a new label, turns it into a stored object.
  var yieldsToChanges: Bool { self == .namespaces || self == .services }
  var readsControllers: Bool { self == .pods || self == .deployments || self == .otherControllers }
}

struct ComputedObjects: Sendable {
  /// Computed objects, shown unless a stored object has the same name.
  var views: [ObjectName: JSONValue] = [:]
  /// Merge patches of stored objects: status and allocated addresses.
  var overlays: [ObjectName: JSONValue] = [:]

  init(views: [JSONValue] = []) {
    for view in views { self.views[view.objectName] = view }
  }

  func completing(_ stored: JSONValue) -> JSONValue {
    overlays[stored.objectName].map { MergePatch.apply($0, to: stored) } ?? stored
  }

  func names(differingFrom other: ComputedObjects) -> Set<ObjectName> {
    Set([views, overlays, other.views, other.overlays].flatMap(\.keys)).filter {
      views[$0] != other.views[$0] || overlays[$0] != other.overlays[$0]
    }
  }
}

extension MeshState {
  func viewUID(_ kind: String, _ object: ObjectName) -> JSONValue {
    APIObject.uid(of: kind, object.namespace, object.name)
  }

  func view(_ kind: String, _ name: ObjectName, labels: [String: String] = [:], _ content: JSONValue) -> JSONValue {
    var object = content
    object[at: "kind"] = .string(kind)
    object[at: "metadata"] = .object([
      "name": .string(name.name), "namespace": .string(name.namespace), "uid": viewUID(kind, name),
      "labels": .stringMap(labels),
      "annotations": [MeshView.annotation: "true"],
    ])
    return object.withoutEmptyMetadata
  }
}
