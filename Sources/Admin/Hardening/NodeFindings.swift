import Cluster
import Consensus

/// Gathers the findings of this node for `harden` and `check`. Each feature has one line in `all`.
///
/// In a hardened cluster a feature reports what is refused now as `stops`; findings that say `closes` are dropped here.
struct NodeFindings {
  let node: NodeServices

  func all() async -> [HardeningFinding] {
    var findings: [HardeningFinding] = []
    findings += tenants
    findings += JoinFindings(node: node).all
    findings += await Kubeconfigs(node: node).findings()
    return findings.filter { !node.cluster.view.control.rights.isHardened || $0.effect != .closes }
  }

  private var tenants: [HardeningFinding] {
    if node.cluster.view.control.settings.isolatesTenants ?? node.settings.isolatesTenants { return [] }
    return [
      HardeningFinding(
        .remains, subject: "namespaces", reason: "an administrator's objects in one namespace can direct the calls of others",
        remedy: #""configuration": {"tenantIsolation": true}"#)
    ]
  }
}
