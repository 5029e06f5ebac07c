import MeshObjects
import Networking
import Primitives

enum PatchType: String {
  case json = "application/json-patch+json"
  case merge = "application/merge-patch+json"
  case strategic = "application/strategic-merge-patch+json"
  case apply = "application/apply-patch+yaml"
}

/// Which lists of a kind are merged item by item, and which maps are replaced as a whole. Paths are written `.spec.ports`.
struct MergeSchema: Sendable {
  /// The merge keys of each list, empty for a set of scalars. Lists not named here are atomic.
  var listKeys: [String: [String]] = [
    ".metadata.ownerReferences": ["uid"], ".metadata.finalizers": [], ".status.conditions": ["type"],
  ]
  var atomicMaps: Set<String> = []

  /// An item's step in a field path: `k:{"name":"http"}`, or `v:"text"` in a set.
  static func step(of item: JSONValue, keys: [String]) -> String {
    if keys.isEmpty { return "v:" + item.compactText }
    var identity: [String: JSONValue] = [:]
    // Default the protocol, so that a port applied without one matches the stored port.
    for key in keys { identity[key] = item[key] ?? (key == "protocol" ? .string("TCP") : nil) }
    let text = JSONValue.object(identity).text
    guard text.count > KubernetesLimits.listKeyBytesMax else { return "k:" + String(decoding: text, as: UTF8.self) }
    return #"k:{"sha256":"\#(hexString(SHA256.hash(text)))"}"#
  }
}

extension MergeSchema {
  init(of resource: Resource) {
    self.init()
    switch resource.configurationKind {
    case .service:
      listKeys[".spec.ports"] = ["port", "protocol"]
      atomicMaps = [".spec.selector"]
    case .serviceAccount: listKeys[".secrets"] = ["name"]
    case .kubernetesGateway, .listenerSet:
      listKeys[".spec.listeners"] = ["name"]
      listKeys[".spec.tls.frontend.perPort"] = ["port"]
      listKeys[".status.listeners"] = ["name"]
    case .serviceEntry: listKeys[".spec.ports"] = ["name"]
    case .wasmPlugin: listKeys[".spec.vmConfig.env"] = ["name"]
    case .trafficExtension: listKeys[".spec.wasm.vmConfig.env"] = ["name"]
    default: break
    }
    if resource.inertKind == .admissionCheck {
      for list in [".webhooks", ".webhooks.matchConditions", ".spec.matchConditions", ".spec.variables"] {
        listKeys[list] = ["name"]
      }
    }
    guard let pod = resource.podSpecPath?.map({ ".\($0)" }).joined() else { return }
    for (list, keys) in Self.podLists { listKeys["\(pod).\(list)"] = keys }
    for containers in ["containers", "initContainers", "ephemeralContainers"] {
      listKeys["\(pod).\(containers)"] = ["name"]
      for (list, keys) in Self.containerLists { listKeys["\(pod).\(containers).\(list)"] = keys }
    }
    atomicMaps = [".spec.selector", "\(pod).nodeSelector"]
  }

  private static let podLists = [
    "volumes": ["name"], "imagePullSecrets": ["name"], "resourceClaims": ["name"], "schedulingGates": ["name"],
    "hostAliases": ["ip"], "topologySpreadConstraints": ["topologyKey", "whenUnsatisfiable"],
  ]
  private static let containerLists = [
    "env": ["name"], "ports": ["containerPort", "protocol"], "volumeMounts": ["mountPath"], "volumeDevices": ["devicePath"],
  ]
}
