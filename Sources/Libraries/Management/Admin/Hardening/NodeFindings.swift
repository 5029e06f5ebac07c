import AdminProtocol
import Cluster
import Consensus
import MeshActors
import MeshObjects

/// Gathers the findings of this node for `harden` and `check`. Each feature has one line in `all`.
///
/// In a hardened cluster a feature reports what is refused now as `stops`; findings that say `closes` are dropped here.
struct NodeFindings {
  let cluster: ClusterRuntime
  let features: ServedFeatures
  let joinFindings: JoinFindings
  let kubeconfigs: Kubeconfigs
  let objectFindings: ObjectFindings
  let userFindings: UserFindings

  func all() async -> [HardeningFinding] {
    var findings: [HardeningFinding] = []
    findings += joinFindings.all
    findings += await kubeconfigs.findings()
    findings += ReadableKeyFindings.all(in: cluster.view.control)
    findings += await userFindings.all()
    findings += await objectFindings.all()
    findings += features.guards.pathEvasions.filter(\.evasion.isClosedByNormalization).map { key, evasion in
      HardeningFinding(.remains, subject: key.description, reason: evasion.reason, remedy: evasion.remedy)
    }
    let isHardened = cluster.view.control.rights.isHardened
    findings.removeAll { isHardened && $0.effect == .closes }
    guard findings.count > HardeningLimits.findingsMax else { return findings }
    let kept = (findings.filter { $0.effect == .stops } + findings.filter { $0.effect != .stops }).prefix(
      HardeningLimits.findingsMax)
    let reason = "are left out beyond \(kept.count); follow the remedies, and ask again"
    return kept + [HardeningFinding(.remains, subject: "further findings", reason: reason)]
  }
}
