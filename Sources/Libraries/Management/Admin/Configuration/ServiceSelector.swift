import Consensus
import MeshActors
import MeshObjects
import Primitives
import SnapshotModel

/// The selector of a stored Service.
struct ServiceSelector: CustomStringConvertible {
  private let key: ObjectKey
  private let labels: [String: String]

  /// Nil for a service that has none.
  init?(of service: Service, in control: ControlState) {
    guard service.origin == .kubernetesService else { return nil }
    self.init(namespace: service.namespace, name: service.name, in: control)
  }

  init?(namespace: String, name: String, in control: ControlState) {
    key = ObjectKey(kind: .service, namespace: namespace, name: name)
    labels = ReleaseRecord.selector(of: key, in: control)
    if labels.isEmpty { return nil }
  }

  var description: String { labels.map { "\($0.key)=\($0.value)" }.sorted().joined(separator: ", ") }

  /// Reports selectors that match no workload. A workload also matches by its registered service, not only by labels.
  static func findings(in snapshot: MeshSnapshot, _ control: ControlState) -> [Finding] {
    let served = Set(snapshot.clusters.filter { !$0.endpoints.isEmpty }.compactMap(\.service))
    let workloads = Dictionary(grouping: snapshot.workloads.ofThisSite, by: \.namespace)
    return snapshot.servicesInOrder.filter { !served.contains($0) }.compactMap { index -> Finding? in
      let service = snapshot.services[index]
      guard let selector = ServiceSelector(of: service, in: control) else { return nil }
      if workloads[service.namespace, default: []].contains(where: { Labels.match(selector.labels, $0.labels) }) { return nil }
      return Finding(
        severity: .warning, code: Finding.Code.selector, object: selector.key.description,
        reason: "its selector matches no workload: \(selector)", hint: "correct it, or start a workload with these labels")
    }
  }
}
