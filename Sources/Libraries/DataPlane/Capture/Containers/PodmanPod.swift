/// Finds the pod of an infra container. That container is named after the pod's id, which changes when the pod is recreated, so
/// the mesh derives a stable label from its host name, by default the pod's name.
public enum PodmanPod {
  public static let label: String = "mesh-node.io/pod"

  public static func mayHoldNetwork(named name: String) -> Bool { name.hasSuffix("-infra") }

  static func adding(to labels: [String: String], of name: String, hostname: String?) -> [String: String] {
    guard mayHoldNetwork(named: name), let hostname, !hostname.isEmpty else { return labels }
    return labels.merging([label: hostname]) { $1 }
  }
}
