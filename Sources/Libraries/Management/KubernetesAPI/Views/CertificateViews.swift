import Consensus
import MeshActors
import MeshObjects
import Primitives

extension MeshState {
  /// The status of issuers and Certificates, and the Certificates that annotations ask for.
  func certificateViews(of resource: Resource) -> ComputedObjects {
    guard let kind = resource.configurationKind else { return ComputedObjects() }
    let reports = CertificateReports(cluster, at: now)
    var computed = ComputedObjects()
    for record in control.objects.keys where resource.owns(record) {
      let status = reports.status(of: ObjectKey(kind: kind, namespace: record.namespace, name: record.name))
      computed.overlays[record.objectName] = status.flatMap { JSONValue($0) }.map { .object(["status": $0]) }
    }
    for report in kind == .certificate ? reports.all : [] where report.origin != report.key.description {
      let name = ObjectName(namespace: report.namespace, name: report.name)
      let issuer: JSONValue = ["kind": .string(report.issuer.kind.rawValue), "name": .string(report.issuer.name)]
      let spec: JSONValue = ["secretName": .string(report.secretName), "dnsNames": .strings(report.names), "issuerRef": issuer]
      computed.views[name] = view(resource.kind, name, ["spec": spec, "status": JSONValue(report.status) ?? .null])
    }
    return computed
  }
}
