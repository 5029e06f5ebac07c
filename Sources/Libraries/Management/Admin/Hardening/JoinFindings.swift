import AdminProtocol
import Cluster
import Consensus
import Membership

/// Finds the ways in which somebody who can read a node's disk could join the cluster.
struct JoinFindings {
  let cluster: ClusterRuntime
  let clock: WallClock

  var all: [HardeningFinding] {
    let view = cluster.view
    let now = clock.milliseconds()
    var findings = view.control.unsignedTokens.filter { $0.refusal(at: now) == nil }.map {
      HardeningFinding(
        .stops, subject: "join token \($0.id)", reason: "its key stands on the disk of every node, so hardening revokes it",
        remedy: "mesh-node token revoke \($0.id)")
    }
    if !view.control.rights.demandsSignatures {
      findings.append(HardeningFinding(.closes, subject: "join tokens", reason: "the disk of every node holds their keys"))
    }
    let listed = cluster.local.listed.map(\.name)
    if !listed.isEmpty {
      findings.append(HardeningFinding(.closes, subject: "the join secret", reason: "it brings a forgotten node back"))
    }
    for name in listed where !view.isTrusted(name) && !view.control.rights.admissions.forgotten.contains(name) {
      // An evicted node's name is on the deny list.
      guard view.control.desiredState(of: name) != .gone else { continue }
      findings.append(
        HardeningFinding(
          .remains, subject: "node \(name)",
          reason: "the cluster file lists it and it is no member, so the join secret admits any host under its name; "
            + "start it, or remove it from the file"))
    }
    return findings
  }
}
