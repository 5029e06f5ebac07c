import Consensus
import MeshObjects
import Primitives

/// The subject of a client's certificate.
public enum APICredential: Hashable, Sendable {
  /// `urn:mesh-node:kubeconfig:ID`.
  case recorded(id: String)
  /// The legacy form, in which the certificate itself encodes the user's rights.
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
  func user(in rights: Rights) throws(DeniedAction) -> APIUser {
    func refusal(_ name: String, _ state: String) -> DeniedAction {
      DeniedAction(
        .kubernetesUser(name), mayNot: "use a kubeconfig that \(state)", needs: "a valid kubeconfig",
        remedy: "an administrator makes one with: mesh-node cluster kubeconfig")
    }
    switch self {
    case .unrecorded(let user):
      guard !rights.isHardened else { throw refusal(user.name, "this hardened cluster has no record of") }
      return user
    case .recorded(let id):
      guard let record = rights.kubeconfig(id), let user = APIUser(record) else {
        throw refusal("of kubeconfig \(id)", "this node does not know")
      }
      guard !record.isRevoked else { throw refusal(user.name, "was revoked") }
      return user
    }
  }
}

extension APIUser {
  /// Whether serving this user requires a quorum, to ensure that the node has missed no revocation.
  func needsQuorum(_ rights: Rights) -> Bool { isTeam || rights.isHardened }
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

/// The users who have come to this process with a kubeconfig that is not recorded, and whom hardening would shut out.
public actor UnrecordedUsers {
  /// Nobody would read a longer list.
  private static let namesMax = 100
  public private(set) var names: Set<String> = []

  public init() {}

  /// A user who connects with a recorded kubeconfig is taken to have replaced the unrecorded one.
  func note(_ user: APIUser, with credential: APICredential) {
    if case .recorded = credential { names.remove(user.name) } else if names.count < Self.namesMax { names.insert(user.name) }
  }
}
