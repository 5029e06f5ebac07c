import AdminProtocol
import Consensus
import KubernetesAPI
import MeshActors
import MeshObjects

/// The status that the mesh adds to objects: Gateway API conditions and allocated addresses.
struct ObjectStatus {
  let gateways: GatewayAPI.Status?
  let control: ControlState
  var certificates: CertificateReports?
  var guardsWithGaps: Set<ObjectKey> = []

  var addresses: AddressTable { control.addresses }

  /// Whether an Ingress or a Gateway is left to another controller.
  func isOfForeignClass(_ object: MeshObject) -> Bool {
    object.foreignClass { key in control.objects[RecordKey(key)].flatMap { try? MeshObject.decode(canonical: $0.bytes) } }
      != nil
  }
}

extension StoredObjectInfo {
  /// Fails for an object that this version cannot read.
  ///
  /// - Parameter form: the form in which the client wants the object. If nil, both YAML and JSON are filled in.
  init?(_ key: RecordKey, _ stored: ObjectRecord, _ all: ObjectStatus, form: ObjectForm? = nil) {
    guard let kind = ObjectKind(rawValue: key.kind), let shown = ShownObject(canonical: stored.bytes) else { return nil }
    // The object is decoded only where its content matters: for most kinds, decoding would be most of the work.
    let hasAddresses = kind == .serviceEntry && form != .row && !all.addresses.isEmpty
    let isPlain = kind.isAlwaysEnforced && !hasAddresses && kind != .kubernetesGateway
    let object = isPlain ? nil : try? MeshObject.decode(canonical: stored.bytes)
    let allocated = object?.allocatedAddresses { all.addresses[$0].map { "\($0)" } } ?? []
    let name = ObjectKey(kind: kind, namespace: key.namespace, name: key.name)
    let status = all.gateways?.status(of: name) ?? all.certificates?.status(of: name) ?? .status(of: allocated)
    let isEnforced: Bool = object.map { $0.isEnforced && !all.isOfForeignClass($0) } ?? kind.isAlwaysEnforced
    let yaml = form == nil || form == .yaml ? shown.yaml(status: status) : ""
    let document = form == nil || form == .json ? shown.json(status: status) : ""
    let addresses = allocated.isEmpty ? nil : allocated.map(\.value)
    self.init(
      kind: kind.documentKind, apiVersion: kind.apiVersion, namespace: key.namespace, name: key.name, labels: shown.labels,
      creationIndex: stored.created.number, resourceVersion: stored.version.number,
      yaml: yaml, json: document,
      enforced: isEnforced && all.gateways?.displaced.contains(name) != true && !all.guardsWithGaps.contains(name),
      addresses: addresses, generation: kind.group.isEmpty ? nil : shown.generation)
    if form == .columns { json = KindColumns.document(shown.json(status: status), of: stored) }
  }
}
