import MeshObjects

/// `kubernetesAPI` of the cluster file.
public struct KubernetesSettings: Sendable, Hashable {
  public enum Listening: String, CaseIterable, Sendable {
    /// The API listens on loopback, once `mesh-node cluster kubeconfig` has first been run.
    case onRequest = "on-request"
    /// The API always listens on the node's addresses.
    case node
    case off
  }

  public var listening = Listening.onRequest
  public var port: UInt16 = 15023

  public init() {}

  init(_ node: YAMLNode, path: String) throws(ClusterFileError) {
    var object = try ClusterFileObject(node, path: path, what: "kubernetesAPI")
    if let text = try object.optionalString("listen") {
      guard let chosen = Listening(rawValue: text) else {
        throw object.problem("listen", "'\(text)' is not one of \(Listening.allCases.map(\.rawValue).joined(separator: ", "))")
      }
      listening = chosen
    }
    if let number = try object.optionalNumber("port", in: 1...65535) { port = UInt16(number) }
    try object.finish()
  }
}
