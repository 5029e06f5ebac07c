import Consensus
import MeshObjects
import Primitives

/// The subject of a client's certificate.
public enum APICredential: Hashable, Sendable {
  /// `urn:mesh-node:kubeconfig:ID`.
  case recorded(id: String)
  /// The form of earlier releases, in which the certificate itself encodes the user's rights.
  case unrecorded(APIUser)

  private static let urnPrefix = ["mesh-node", "kubeconfig"]

  public var urn: [String] {
    switch self {
    case .recorded(let id): Self.urnPrefix + [id]
    case .unrecorded(let user): user.urn
    }
  }

  init?(urn: [String]) {
    if let id = urn.last, urn.dropLast().elementsEqual(Self.urnPrefix) {
      self = .recorded(id: id)
    } else if let user = APIUser(urn: urn) {
      self = .unrecorded(user)
    } else {
      return nil
    }
  }

  /// The user that the credential maps to under the cluster's current rights.
  func user(in control: ControlState) throws(DeniedAction) -> APIUser {
    func refusal(_ name: String, _ state: String) -> DeniedAction {
      DeniedAction(
        .kubernetesUser(name), mayNot: "use a kubeconfig that \(state)", needs: "a valid kubeconfig",
        remedy: "an administrator makes one with: mesh-node cluster kubeconfig")
    }
    switch self {
    case .unrecorded(let user):
      guard UnrecordedKubeconfigs(in: control).accepts(user) else { throw refusal(user.name, "the cluster has no record of") }
      return user
    case .recorded(let id):
      guard let record = control.rights.kubeconfig(id), let user = APIUser(record) else {
        throw refusal("of kubeconfig \(id)", "this node does not know")
      }
      guard !record.isRevoked else { throw refusal(user.name, "was revoked") }
      return user
    }
  }
}

extension ControlState {
  /// The namespaces whose objects configure the whole mesh.
  public var meshNamespaces: Set<String> {
    let key = MeshConfiguration.key
    let stored = objects[RecordKey(group: key.kind.group, kind: key.kind.rawValue, namespace: key.namespace, name: key.name)]
    let mesh = MeshConfiguration.of(stored.flatMap { try? MeshObject.decode(canonical: $0.bytes) })
    return [key.namespace, mesh?.rootNamespace ?? key.namespace]
  }
}
