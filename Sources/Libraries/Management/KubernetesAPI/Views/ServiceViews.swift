import Consensus
import MeshCompiler
import MeshObjects
import Primitives
import SnapshotModel

/// The Services that workloads imply, allocated addresses, and the endpoints of all Services.
struct ServiceViews {
  let mesh: MeshState
  let stored: [ObjectName: StoredObject]

  private var compiled: [Service] {
    mesh.snapshot?.services.filter {
      $0.origin != .serviceEntry && $0.origin != .serviceImport && !$0.isExternal && !$0.isUnlisted && !$0.isBareName
    }.sorted {
      $0.precedes($1)
    } ?? []
  }

  func services(_ resource: Resource) -> ComputedObjects {
    let gateways = mesh.workloads.map(\.record).filter { $0.isGateway && $0.health == .healthy }
    let gatewayAddresses = Dictionary(grouping: gateways) { ObjectName(namespace: $0.namespace, name: $0.name) }
      .mapValues { JSONValue.array($0.map { .object(["ip": .string($0.address)]) }) }
    var computed = ComputedObjects(
      views: compiled.filter { $0.origin == .registration }.map { service in
        let name = ObjectName(namespace: service.namespace, name: service.name)
        var content = serverFields(of: name)
        content[at: "spec", "ports"] = .array(service.ports.map { ["name": .string($0.name), "port": .integer($0.number)] })
        if let ingress = gatewayAddresses[name] { content[at: "status", "loadBalancer", "ingress"] = ingress }
        return resource.defaulted(mesh.view("Service", name, content))
      })
    for name in stored.keys {
      let spec = mesh.control.objects[resource.key(name)]?.json?["spec"] ?? [:]
      let isAllocated = spec.string(at: "clusterIP").isEmpty && spec["clusterIPs"] == nil && spec["type"] != "ExternalName"
      computed.overlays[name] = isAllocated ? serverFields(of: name) : serverFields(of: name).removing("spec")
      // No load balancer is provisioned, but Helm 3 waits for one as long as its status list is absent.
      if spec["type"] == "LoadBalancer" {
        computed.overlays[name]?[at: "status", "loadBalancer", "ingress"] = gatewayAddresses[name] ?? .array([])
      }
    }
    return computed
  }

  private func serverFields(of name: ObjectName) -> JSONValue {
    var fields: JSONValue = ["status": ["loadBalancer": [:]]]
    let address = mesh.control.addresses["\(name.name).\(name.namespace).svc.\(mesh.domain)"]
    fields[at: "spec", "clusterIP"] = address.map { .string($0.description) }
    return fields
  }

  /// Workloads of one Service that have the same ports and the same address family.
  private struct Subset {
    struct Key: Hashable {
      let ports: [UInt16?]
      let addressType: String

      var text: String { ([addressType.lowercased()] + ports.map { String($0 ?? 0) }).joined(separator: "-") }
    }
    let key: Key
    let ports: JSONValue
    let workloads: [WorkloadRecord]
  }

  /// Omits Services with neither a selector nor workloads, whose endpoints users write themselves.
  private var subsets: [ObjectName: [Subset]] {
    let workloads = Dictionary(grouping: mesh.workloads.map(\.record), by: \.namespace)
    var all: [ObjectName: [Subset]] = [:]
    for service in compiled {
      let name = ObjectName(namespace: service.namespace, name: service.name)
      let definition: KubernetesService? = if case .service(let spec)? = stored[name]?.object.spec { spec } else { nil }
      let backends = ServiceBackend.all(of: service, definition: definition, among: workloads[service.namespace] ?? [])
      let hasSelector: Bool = definition?.selector.isEmpty == false
      if backends.isEmpty, !hasSelector { continue }
      let groups = Dictionary(grouping: backends) {
        Subset.Key(ports: $0.ports, addressType: $0.workload.address.contains(":") ? "IPv6" : "IPv4")
      }
      all[name] = groups.sorted { $0.key.text < $1.key.text }.map { key, backends in
        let ports = zip(service.ports, key.ports).compactMap { port, number -> JSONValue? in
          number.map { .object(["name": .string(port.name), "port": .integer($0), "protocol": "TCP"]) }
        }
        return Subset(key: key, ports: .array(ports), workloads: backends.map(\.workload))
      }
    }
    return all
  }

  private func endpoint(of workload: WorkloadRecord, _ fields: JSONValue) -> JSONValue {
    let pod = workload.podName
    let reference: JSONValue = [
      "kind": "Pod", "namespace": .string(pod.namespace), "name": .string(pod.name), "uid": mesh.viewUID("Pod", pod),
    ]
    return MergePatch.apply(fields, to: .object(["nodeName": .string(workload.node.string), "targetRef": reference]))
  }

  var endpoints: [JSONValue] {
    subsets.map { name, subsets in
      let items = subsets.map { subset -> JSONValue in
        func addresses(ready: Bool) -> JSONValue {
          .array(
            subset.workloads.filter { ($0.health == .healthy) == ready }.map { endpoint(of: $0, ["ip": .string($0.address)]) })
        }
        return ["ports": subset.ports, "addresses": addresses(ready: true), "notReadyAddresses": addresses(ready: false)]
      }
      return mesh.view("Endpoints", name, ["subsets": .array(items)])
    }
  }

  var slices: [JSONValue] { subsets.flatMap { service, subsets in subsets.map { slice($0, of: service) } } }

  private func slice(_ subset: Subset, of service: ObjectName) -> JSONValue {
    let endpoints = subset.workloads.map { workload -> JSONValue in
      let isReady = JSONValue.bool(workload.health == .healthy)
      let conditions: JSONValue = ["ready": isReady, "serving": isReady, "terminating": .bool(workload.health == .leaving)]
      return endpoint(of: workload, ["addresses": [.string(workload.address)], "conditions": conditions])
    }
    return mesh.view(
      "EndpointSlice", ObjectName(namespace: service.namespace, name: "\(service.name)-\(subset.key.text)"),
      labels: ["kubernetes.io/service-name": service.name, "endpointslice.kubernetes.io/managed-by": "mesh-node"],
      ["addressType": .string(subset.key.addressType), "ports": subset.ports, "endpoints": .array(endpoints)])
  }
}
