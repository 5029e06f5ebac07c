import MeshObjects
import Primitives

/// Kinds of Kubernetes that charts hold and the mesh does not run. Their objects are kept as written, so that Helm and GitOps
/// tools can install, compare and remove them, and have no effect.
enum InertKind {
  case controller, pod, job, scaling, placement, storage, rights, networkPolicy, admissionCheck, apiExtension

  static let resources: [Resource] = [
    controller.resource("apps", "Deployment", "deploy"),
    controller.resource("apps", "ReplicaSet", "rs"),
    controller.resource("apps", "StatefulSet", "sts"),
    controller.resource("apps", "DaemonSet", "ds"),
    controller.resource("", "ReplicationController", "rc"),
    pod.resource("", "Pod", "po"),
    job.resource("batch", "Job"),
    job.resource("batch", "CronJob", "cj"),
    scaling.resource("autoscaling", "HorizontalPodAutoscaler", "hpa", versions: ["v2", "v1"]),
    scaling.resource("policy", "PodDisruptionBudget", "pdb"),
    placement.resource("", "PodTemplate"),
    placement.resource("", "LimitRange", "limits"),
    placement.resource("", "ResourceQuota", "quota"),
    placement.resource("scheduling.k8s.io", "PriorityClass", "pc", isNamespaced: false),
    placement.resource("node.k8s.io", "RuntimeClass", isNamespaced: false),
    storage.resource("", "PersistentVolumeClaim", "pvc"),
    storage.resource("", "PersistentVolume", "pv", isNamespaced: false),
    storage.resource("storage.k8s.io", "StorageClass", "sc", isNamespaced: false),
    storage.resource("storage.k8s.io", "CSIDriver", isNamespaced: false),
    rights.resource(rbac, "Role"),
    rights.resource(rbac, "RoleBinding"),
    rights.resource(rbac, "ClusterRole", isNamespaced: false),
    rights.resource(rbac, "ClusterRoleBinding", isNamespaced: false),
    networkPolicy.resource("networking.k8s.io", "NetworkPolicy", "netpol"),
    admissionCheck.resource(admission, "ValidatingWebhookConfiguration", isNamespaced: false),
    admissionCheck.resource(admission, "ValidatingAdmissionPolicy", isNamespaced: false),
    admissionCheck.resource(admission, "ValidatingAdmissionPolicyBinding", isNamespaced: false),
    // A mutating webhook can also reject a request, so it counts as an admission check.
    admissionCheck.resource(admission, "MutatingWebhookConfiguration", isNamespaced: false),
    apiExtension.resource("apiregistration.k8s.io", "APIService", isNamespaced: false),
    apiExtension.resource("flowcontrol.apiserver.k8s.io", "FlowSchema", isNamespaced: false),
    apiExtension.resource("flowcontrol.apiserver.k8s.io", "PriorityLevelConfiguration", isNamespaced: false),
  ]

  private static let rbac = "rbac.authorization.k8s.io"
  private static let admission = "admissionregistration.k8s.io"

  private func resource(
    _ group: String, _ kind: String, _ shortNames: String..., versions: [String] = ["v1"], isNamespaced: Bool = true
  ) -> Resource {
    var resource = Resource(group, kind, .inert(self), isNamespaced: isNamespaced, shortNames: shortNames)
    resource.versions = versions
    resource.hasStatusSubresource = [.controller, .pod, .job].contains(self)
    if resource.hasStatusSubresource { resource.categories = ["all"] }
    return resource
  }

  var isGuard: Bool { self == .networkPolicy || self == .admissionCheck }

  var consequence: String {
    switch self {
    case .controller, .pod: "it starts nothing; start workloads on their hosts with 'mesh-node run'"
    case .job: "it is not run; do its work on a host"
    case .scaling: "the hosts decide how many workloads run"
    case .placement: "the hosts decide where workloads run, and with which resources"
    case .storage: "no volume is provided"
    case .rights: "it grants and limits nothing; users of this API have the role of 'mesh-node cluster kubeconfig --role'"
    case .networkPolicy: "no packet is filtered"
    case .admissionCheck:
      "no write to this API is checked or changed by it; limit writers by 'mesh-node cluster kubeconfig --role'"
    case .apiExtension: "this API is neither extended nor tuned by it"
    }
  }
}

extension Resource {
  /// Says what a network policy leaves open, unless it or its Namespace is annotated as enforced elsewhere.
  func droppedFilter(_ object: JSONValue, in namespace: @autoclosure () -> JSONValue?) -> String? {
    guard let dropped = ForeignGuards.dropped(group: group, kind: kind, json: object.text) else { return nil }
    return isNamespaced && namespace()?[annotation: UnenforcedGuard.waiver] == "true" ? nil : dropped
  }

  /// A warning that the mesh does not act on the object; nil if nobody would expect it to.
  func inertWarning(for object: JSONValue, in namespace: @autoclosure () -> JSONValue? = nil) -> String? {
    let name = object.objectName
    let subject = "\(kind) \(isNamespaced ? "\(name.namespace)/" : "")\(name.name)"
    if let dropped = droppedFilter(object, in: namespace()) {
      return "\(Finding.Code.droppedGuard) \(subject): \(dropped)"
    }
    if inertKind == .admissionCheck {
      return "\(Finding.Code.droppedGuard) \(subject): an access control is dropped: \(InertKind.admissionCheck.consequence)"
    }
    if isDefinition { return CustomResourceDefinition(object).limitation.map { "\(Finding.Code.skipped) \(subject): \($0)" } }
    return inertKind.map { "\(Finding.Code.skipped) \(subject): skipped, and kept as an inert record: \($0.consequence)" }
  }

  /// The path to the spec of the pods that an inert object describes.
  var podSpecPath: [String]? {
    switch inertKind {
    case .pod: ["spec"]
    case .job where kind == "CronJob": ["spec", "jobTemplate", "spec", "template", "spec"]
    case .controller, .job: ["spec", "template", "spec"]
    default: nil
    }
  }
}
