import SnapshotModel

/// The variables of Istio's sidecar that `os.getenv` knows.
enum SidecarVariable: String {
  case podName = "POD_NAME"
  case hostName = "HOSTNAME"
  case workloadName = "ISTIO_META_WORKLOAD_NAME"
  case namespace = "POD_NAMESPACE"
  case serviceAccount = "SERVICE_ACCOUNT"
  case instanceAddress = "INSTANCE_IP"
  case hostAddress = "HOST_IP"
  case node = "ISTIO_META_NODE_NAME"
  case cluster = "ISTIO_META_CLUSTER_ID"

  func value(for workload: WorkloadFacts, in cluster: String) -> String? {
    switch self {
    case .podName, .hostName, .workloadName: workload.name
    case .namespace: workload.namespace
    case .serviceAccount: workload.serviceAccount
    case .instanceAddress, .hostAddress: workload.nodeAddresses.first
    case .node: "\(workload.node)"
    case .cluster: cluster
    }
  }
}
