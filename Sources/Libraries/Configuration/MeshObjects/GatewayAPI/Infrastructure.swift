import Primitives
import SnapshotModel

extension GatewayAPI {
  /// The effect of a Gateway's `infrastructure` on plain hosts. Istio writes the annotations onto the Pods and the Service that it
  /// deploys for the Gateway, and patches those objects with the ConfigMap of `parametersRef`.
  package struct Infrastructure: Sendable {
    private(set) var podLabels: [String: String] = [:]
    private(set) var serviceAccount: String?
    /// From `proxy.istio.io/config`.
    package private(set) var listenerSettings: [ListenerSetting] = []
    package private(set) var serviceAnnotations: [String: String] = [:]
    package private(set) var trafficDistribution: String?
    package private(set) var isSticky = false
    /// Set if the parameters ask for a private Service.
    private(set) var privateRequest: PrivateRequest?
    /// The paths where volumes would be mounted in the proxy's container.
    private(set) var mountPaths: [String] = []
    /// The ignored fields, which affect only Kubernetes objects or a cloud load balancer.
    private var skipped: [String] = []

    private static let path = FieldPath.spec / "infrastructure"
    private static let overlays = ["deployment", "service", "serviceAccount", "horizontalPodAutoscaler", "podDisruptionBudget"]
    private static let serviceKeys: [String] = [IstioKey.exportTo.name, IstioKey.trafficDistribution.name]
    /// The prefixes of Istio's annotations for the Service type, the proxy container and its injection.
    private static let deploymentKeys = [
      IstioKey.serviceType.name, "sidecar.istio.io/proxy", "sidecar.istio.io/inject", "ambient.istio.io/",
      "istio.io/rev",
    ]

    init() {}

    init(_ gateway: Gateway, _ object: MeshObject?, among objects: (ObjectKey) -> MeshObject?, into report: inout Report) {
      if gateway.annotations.isEmpty {
        // Without infrastructure annotations, Istio copies the Gateway's own, most of which are meant for other tools.
        let own = object?.meta.annotations.filter { $0.key == ProxyAnnotation.key || Self.serviceKeys.contains($0.key) }
        read(own ?? [:], at: .annotations, into: &report)
      } else {
        read(gateway.annotations, at: Self.path / "annotations", into: &report)
        reportSkipped(at: Self.path / "annotations", into: &report)
      }
      guard let key = object.flatMap({ gateway.parametersKey(in: $0.key.namespace) }),
        case .configMap(let map)? = objects(key)?.spec
      else { return }
      let path = Self.path / "parametersRef"
      for (name, text) in map.data.sorted(by: { $0.key < $1.key }) {
        guard Self.overlays.contains(name) else {
          report.notEnforced(path / name, "Istio knows only the keys \(Self.overlays.joined(separator: ", "))")
          continue
        }
        guard let patch = DocumentTree(embedded: text, at: path / name, into: &report) else { continue }
        read(patch, name, at: path / name, into: &report)
      }
      reportSkipped(at: path, into: &report)
    }

    private mutating func reportSkipped(at path: FieldPath, into report: inout Report) {
      guard !skipped.isEmpty else { return }
      let names = skipped.prefix(ConfigLimits.skippedNamesMax).map { $0.prefix(120) }.joined(separator: ", ")
      let more = skipped.count > ConfigLimits.skippedNamesMax ? " and more" : ""
      report.info(path, "skipped, as only Kubernetes or a cloud acts on them: \(names)\(more)", code: Finding.Code.skipped)
      skipped = []
    }

    private mutating func read(
      _ annotations: [String: String], at path: FieldPath, ofPods: Bool = true, ofService: Bool = true,
      into report: inout Report
    ) {
      for (key, value) in annotations.sorted(by: { $0.key < $1.key }) {
        if key == ProxyAnnotation.key, ofPods {
          listenerSettings = ProxyAnnotation.settings(value, at: path / key, into: &report)
        } else if Self.serviceKeys.contains(key), ofService {
          serviceAnnotations[key] = value
        } else if IstioKey.isIstios(key), !Self.deploymentKeys.contains(where: key.hasPrefix) {
          report.notEnforced(path / key, "this annotation is not read here")
        } else {
          skipped.append(key)
        }
      }
    }

    /// - Parameter name: the dotted path of the patched field, starting with the ConfigMap's key, such as `service.spec.type`.
    private mutating func read(_ value: DocumentTree, _ name: String, at path: FieldPath, into report: inout Report) {
      let pod = "deployment.spec.template"
      switch name {
      case "deployment", "deployment.spec", pod, "\(pod).metadata", "\(pod).spec", "service", "service.metadata",
        "service.spec":
        for (key, inner) in value.entries { read(inner, "\(name).\(key)", at: path / key, into: &report) }
      case "\(pod).metadata.labels": podLabels = value.textMap
      case "\(pod).metadata.annotations": read(value.textMap, at: path, ofService: false, into: &report)
      case "\(pod).spec.serviceAccountName": serviceAccount = value.text
      case "\(pod).spec.containers":
        for (index, container) in value.items.enumerated() { read(container: container, at: path[index], into: &report) }
      case "\(pod).spec.initContainers": report.notEnforced(path, "no container is run")
      case "\(pod).spec.hostAliases", "\(pod).spec.dnsConfig":
        report.notEnforced(path, "names are resolved as on the node's host")
      case "service.metadata.annotations":
        read(value.textMap, at: path, ofPods: false, into: &report)
        privateRequest = privateRequest ?? .first(in: value.textMap, at: path)
      case "service.spec.type" where value.text == "ClusterIP":
        privateRequest = PrivateRequest(path: path, words: "the Service type ClusterIP in its parameters")
      case "service.spec.trafficDistribution": trafficDistribution = value.text
      case "service.spec.sessionAffinity": isSticky = value.text == "ClientIP"
      case "service.spec.ports" where value.items.contains { $0["targetPort"].exists }:
        report.notEnforced(path, "a gateway's target ports are those of gateway add --port PORT:TARGET")
      case "service.spec.selector", "service.spec.clusterIP", "service.spec.clusterIPs":
        report.notEnforced(path, "write a Service that selects the gateway instead")
      default: skipped.append(name)
      }
    }

    private mutating func read(container: DocumentTree, at path: FieldPath, into report: inout Report) {
      guard container["name"].text == "istio-proxy" else { return report.notEnforced(path, "no container is run") }
      for (key, value) in container.entries where key != "name" {
        switch key {
        case "env", "envFrom", "args", "command": report.notEnforced(path / key, "the gateway runs in its node's process")
        case "volumeMounts":
          let paths = value.items.compactMap { $0["mountPath"].text.map { String($0.prefix(200)) } }
          mountPaths += paths
          report.warning(
            path / key, "no volume is mounted: the gateway reads the files of its host",
            hint:
              "put the files at \(paths.prefix(ConfigLimits.skippedNamesMax).joined(separator: ", ")) on each host that serves it",
            code: Finding.Code.notEnforced)
        default: skipped.append("istio-proxy.\(key)")
        }
      }
    }

    /// Returns the unenforced access restrictions in a ConfigMap that patches a Gateway's Service.
    static func guards(in map: ConfigMap) -> [UnenforcedGuard] {
      guard let text = map.data["service"] else { return [] }
      let service = DocumentTree(YAMLParser.parse(Array(text.utf8)).documents.first)
      let path = FieldPath.root / "data" / "service"
      return FieldGuards.sourceRanges(in: service["spec"], at: path / "spec")
        + AnnotationGuards.guards(in: service["metadata"]["annotations"], at: path / "metadata" / "annotations")
    }
  }
}

extension GatewayAPI.Gateway {
  /// The ConfigMap of `infrastructure.parametersRef`.
  func parametersKey(in namespace: String) -> ObjectKey? {
    guard let parameters, parameters.group.isEmpty, parameters.kind == "ConfigMap" else { return nil }
    return ObjectKey(kind: .configMap, namespace: namespace, name: parameters.name)
  }
}

extension MeshObject {
  /// The `parametersRef` ConfigMap that must exist for this Gateway or GatewayClass to be accepted.
  var parametersKey: ObjectKey? {
    switch spec {
    case .kubernetesGateway(let gateway): return gateway.parametersKey(in: key.namespace)
    case .gatewayClass(let item) where item.controllerName == GatewayAPI.controllerName:
      guard let reference = item.parameters, reference.group.isEmpty, reference.kind == "ConfigMap" else { return nil }
      return ObjectKey(kind: .configMap, namespace: reference.namespace ?? "", name: reference.name)
    default: return nil
    }
  }
}

extension DocumentTree {
  /// YAML in a text field; nil, and reported, when it cannot be read.
  init?(embedded text: String, at path: FieldPath, into report: inout Report) {
    let (documents, error) = YAMLParser.parse(Array(text.utf8))
    if let error {
      report.notEnforced(path, "line \(error.position.line): \(error.reason)")
      return nil
    }
    self.init(documents.first)
  }
}

extension ConfigLimits {
  /// The most skipped fields that one finding names, so that it stays readable.
  static let skippedNamesMax = 12
}
