import Consensus
import Primitives
import SnapshotModel

/// A stored Deployment, StatefulSet, DaemonSet, ReplicaSet or ReplicationController, and the workloads that it describes.
///
/// The object starts no workloads: the hosts decide how many run, as an autoscaler would. So `spec.replicas` shows the actual
/// number of workloads, and a tool that waits for the object to become ready waits until the existing workloads are healthy.
struct WorkloadController {
  let resource: Resource
  let object: JSONValue
  let workloads: [WorkloadRecord]

  static let resources = InertKind.resources.filter { $0.inertKind == .controller }

  /// Ordered by kind and name.
  static func all(in mesh: MeshState) -> [WorkloadController] {
    let workloads = Dictionary(grouping: mesh.workloads.map(\.record), by: \.namespace)
    let stored = mesh.control.auxiliary.records.keys.filter(owns).sorted()
    return stored.compactMap { key in
      guard let resource = resources.first(where: { $0.owns(key) }),
        let object = mesh.control.entry(key).json(as: resource, in: mesh)
      else { return nil }
      let selector = PodSelector(of: object)
      let own = workloads[key.namespace]?.filter { workload in
        // As for a Service, a workload with the same name matches even if it lacks the labels that a chart adds.
        selector.matches(workload.labels, ignoringAbsent: workload.name == key.name || workload.service == key.name)
      }
      return WorkloadController(resource: resource, object: object, workloads: own ?? [])
    }
  }

  static func owns(_ key: RecordKey) -> Bool { resources.contains { $0.owns(key) } }

  var ownerReference: JSONValue {
    [
      "apiVersion": .string(resource.apiVersion("v1")), "kind": .string(resource.kind), "name": .string(object.objectName.name),
      "uid": .string(object.uid), "controller": true,
    ]
  }

  private var readyCount: Int { workloads.count { $0.health == .healthy } }

  /// The computed fields, as a merge patch for the stored object.
  var overlay: JSONValue {
    let all = JSONValue.integer(workloads.count)
    let ready = JSONValue.integer(readyCount)
    var overlay: JSONValue
    if resource.kind == "DaemonSet" {
      overlay = [
        "status": [
          "desiredNumberScheduled": all, "currentNumberScheduled": all, "updatedNumberScheduled": all, "numberReady": ready,
          "numberAvailable": ready, "numberMisscheduled": .integer(0),
        ]
      ]
    } else {
      overlay = replicas(alsoAs: Self.furtherCounts[resource.kind] ?? ["fullyLabeledReplicas"])
    }
    overlay[at: "status", "observedGeneration"] = object[metadata: "generation"]
    overlay[at: "status", "conditions"] = conditions
    return overlay
  }

  private static let furtherCounts = [
    "Deployment": ["updatedReplicas"], "StatefulSet": ["updatedReplicas", "currentReplicas"],
  ]

  private func replicas(alsoAs names: [String]) -> JSONValue {
    let all = JSONValue.integer(workloads.count)
    let ready = JSONValue.integer(readyCount)
    var status: JSONValue = ["replicas": all, "readyReplicas": ready, "availableReplicas": ready]
    for name in names { status[at: name] = all }
    return ["spec": ["replicas": all], "status": status]
  }

  /// `flux install` and `flux check` take a Deployment that is scaled to zero for a healthy controller.
  private var isAbsentFluxController: Bool {
    workloads.isEmpty && object[metadata: "labels"]?["app.kubernetes.io/part-of"] == "flux"
  }

  /// Without workloads, the conditions match a Deployment scaled to zero, so a chart installs before its programs start.
  private var conditions: JSONValue {
    let ready = readyCount
    let written = object[at: "spec", "replicas"].map { "; spec.replicas was written as \($0.plainText)" } ?? ""
    let state = workloads.isEmpty ? "no workload matches" : "\(ready) of \(workloads.count) workloads are healthy"
    let isAvailable = ready > 0 || (workloads.isEmpty && !isAbsentFluxController)
    let reason: JSONValue =
      if workloads.isEmpty { "NoWorkloads" } else if ready > 0 { "InstancesHealthy" } else { "NoInstanceHealthy" }
    let available: JSONValue = [
      "type": "Available", "status": isAvailable ? "True" : "False", "reason": reason,
      "message": .string("\(state)\(written); \(InertKind.controller.consequence)"),
    ]
    guard resource.kind == "Deployment" else { return [available] }
    if isAbsentFluxController {
      return [available, ["type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"]]
    }
    let progress: JSONValue = ready == workloads.count ? "NewReplicaSetAvailable" : "ReplicaSetUpdated"
    return [available, ["type": "Progressing", "status": "True", "reason": progress]]
  }

  /// Helm 3 and `kubectl describe` read a Deployment's readiness from the ReplicaSet that has its template.
  func replicaSet(in mesh: MeshState) -> JSONValue {
    var content = replicas(alsoAs: ["fullyLabeledReplicas"])
    for field in ["selector", "template"] { content[at: "spec", field] = object[at: "spec", field] }
    let name = ObjectName(namespace: object.objectName.namespace, name: "\(object.objectName.name)-\(object.uid.prefix(8))")
    var set = mesh.view("ReplicaSet", name, labels: object.templateLabels, content)
    set[metadata: "ownerReferences"] = .array([ownerReference])
    set[metadata: "creationTimestamp"] = object[metadata: "creationTimestamp"]
    return set
  }
}

extension ControlState {
  func hasWrittenControllers(after start: LogIndex) -> Bool {
    auxiliary.compacted > start
      || auxiliary.history.reversed().prefix { $0.index > start }.contains { WorkloadController.owns($0.key) }
  }
}
