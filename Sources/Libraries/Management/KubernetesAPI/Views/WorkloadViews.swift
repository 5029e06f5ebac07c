import Cluster
import Consensus
import Membership
import MeshObjects
import Primitives
import SnapshotModel

extension WorkloadRecord {
  var podName: ObjectName { ObjectName(namespace: namespace, name: "\(name)-\(node)") }
  fileprivate var deploymentName: ObjectName { ObjectName(namespace: namespace, name: name) }

  fileprivate var podSpec: JSONValue {
    let ports = ports.map { ["name": .string($0.name), "containerPort": .integer($0.port), "protocol": "TCP"] as JSONValue }
    return ["serviceAccountName": .string(serviceAccount), "containers": [["name": .string(name), "ports": .array(ports)]]]
  }
}

/// Presents members as Nodes, workloads as Pods, and same-named workloads as a Deployment unless a stored object covers them.
extension MeshState {
  /// Typed clients require these fields. Nodes do not exchange this information, so the fields stay empty.
  private static let unknownNodeInfo = [
    "architecture", "bootID", "containerRuntimeVersion", "kernelVersion", "kubeProxyVersion", "kubeletVersion", "machineID",
    "osImage", "systemUUID",
  ]

  private static func conditions(_ type: String, _ isTrue: Bool, reason: String) -> JSONValue {
    [["type": .string(type), "status": .string(isTrue ? "True" : "False"), "reason": .string(reason)]]
  }

  var nodeViews: [JSONValue] {
    var info: JSONValue = ["operatingSystem": "linux"]
    for field in Self.unknownNodeInfo { info[at: field] = "" }
    return cluster.members.map { member in
      let labels = Locality(parsing: member.locality).labels(ofNode: member.name)
      let status: JSONValue = [
        "conditions": Self.conditions("Ready", member.state.isLive, reason: member.state.description), "nodeInfo": info,
        "addresses": .array(member.hosts.all.map { .stringMap(["type": "InternalIP", "address": $0]) }),
      ]
      return view(
        "Node", ObjectName(name: member.name.string), labels: labels.filter { !$0.value.isEmpty },
        ["spec": ["unschedulable": .bool(control.desiredState(of: member.name) != .active)], "status": status])
    }
  }

  var podViews: [JSONValue] {
    let owners = Self.owners(among: WorkloadController.all(in: self))
    return workloads.map { workload in
      let record = workload.record
      let started = Timestamp.json(Int64(workload.createdMilliseconds / 1000))
      var pod = view(
        "Pod", record.podName, labels: record.labels, ["spec": record.podSpec, "status": Self.status(of: record, started)])
      let owner: JSONValue = [
        "apiVersion": "apps/v1", "kind": "Deployment", "name": .string(record.name), "controller": true,
        "uid": viewUID("Deployment", record.deploymentName),
      ]
      pod[at: "spec", "nodeName"] = .string(record.node.string)
      pod[metadata: "ownerReferences"] = .array([owners[record.podName] ?? owner])
      pod[metadata: "creationTimestamp"] = started
      return pod
    }
  }

  /// The owner references, keyed by Pod name. If several controllers select a workload, the first one owns it.
  private static func owners(among controllers: [WorkloadController]) -> [ObjectName: JSONValue] {
    var owners: [ObjectName: JSONValue] = [:]
    for controller in controllers {
      let reference = controller.ownerReference
      for workload in controller.workloads where owners[workload.podName] == nil { owners[workload.podName] = reference }
    }
    return owners
  }

  private static func status(of record: WorkloadRecord, _ started: JSONValue) -> JSONValue {
    let isReady = record.health == .healthy
    let container: JSONValue = [
      "name": .string(record.name), "image": "", "imageID": "", "ready": .bool(isReady), "restartCount": .integer(0),
      "state": ["running": ["startedAt": started]],
    ]
    return [
      "phase": .string(record.health == .unreachable ? "Unknown" : "Running"), "podIP": .string(record.address),
      "hostIP": .string(record.meshAddress), "startTime": started, "containerStatuses": [container],
      "conditions": conditions("Ready", isReady, reason: record.health.rawValue),
    ]
  }

  func controllerViews(of resource: Resource) -> ComputedObjects {
    let controllers = WorkloadController.all(in: self)
    let views: [JSONValue] =
      switch resource.kind {
      case "Deployment": impliedDeployments(besides: Self.owners(among: controllers))
      case "ReplicaSet": controllers.filter { $0.resource.kind == "Deployment" }.map { $0.replicaSet(in: self) }
      default: []
      }
    var computed = ComputedObjects(views: views)
    for controller in controllers where controller.resource.kind == resource.kind {
      computed.overlays[controller.object.objectName] = controller.overlay
    }
    return computed
  }

  private func impliedDeployments(besides owners: [ObjectName: JSONValue]) -> [JSONValue] {
    Dictionary(grouping: workloads.filter { owners[$0.record.podName] == nil }, by: \.record.deploymentName).map {
      name, instances in
      let records = instances.map(\.record)
      let labels = records[0].labels.filter { label in records.allSatisfy { $0.labels[label.key] == label.value } }
      var object = deployment(
        name, labels: labels, records[0].podSpec, ready: records.count { $0.health == .healthy }, of: records.count)
      object[metadata: "creationTimestamp"] = instances.map(\.createdMilliseconds).min().map {
        Timestamp.json(Int64($0 / 1000))
      }
      return object
    } + [controlPlane]
  }

  /// Represents the mesh nodes as a control plane, with the label that Kiali looks for.
  private var controlPlane: JSONValue {
    deployment(
      ObjectName(namespace: MeshView.systemNamespace, name: "mesh-node"), labels: ["app": "istiod", "istio.io/rev": "default"],
      ["containers": [["name": "mesh-node", "env": [["name": "CLUSTER_ID", "value": .string(name)]]]]],
      ready: cluster.members.count(where: \.state.isLive), of: cluster.members.count)
  }

  private func deployment(_ name: ObjectName, labels: [String: String], _ podSpec: JSONValue, ready: Int, of all: Int)
    -> JSONValue
  {
    let spec: JSONValue = [
      "replicas": .integer(all), "selector": ["matchLabels": .stringMap(labels)],
      "template": ["metadata": ["labels": .stringMap(labels)], "spec": podSpec],
    ]
    let status: JSONValue = [
      "replicas": .integer(all), "updatedReplicas": .integer(all), "readyReplicas": .integer(ready),
      "availableReplicas": .integer(ready),
      "conditions": Self.conditions("Available", ready > 0, reason: ready > 0 ? "InstancesHealthy" : "NoInstanceHealthy"),
    ]
    return view("Deployment", name, labels: labels, ["spec": spec, "status": status])
  }
}
