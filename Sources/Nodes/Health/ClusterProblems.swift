import Admin
import Cluster
import Consensus
import FeatureSupport
import Inspection
import Membership
import MeshActors
import NodeSetup
import Primitives
import Problems
import Transport

/// What is wrong between this node and the others.
struct ClusterProblems: NodeComponent {
  let parts: NodeParts
  let cluster: ClusterRuntime
  let identities: CertificateManager
  let gateways: LocalGateways
  let secretFetcher: SecretFetcher

  private static let noticeableGraceSeconds: Int64 = 3

  func problems() async -> [Problem] {
    let view = cluster.view
    let ofConsensus = ConsensusProblems(view, of: cluster.local).all.map(\.problem)
    return await [view.failure.map(Self.problem)].compactMap(\.self) + ofConsensus + ofQuorum(view) + ofMembers(view)
      + ofGossip(view) + ofCredentials(view)
  }

  private static func problem(_ fault: StorageFault) -> Problem {
    let text = fault.sentence(about: "this node")
    return switch fault {
    case .full: Problem(.diskFull, text)
    case .failed, .unreadable: Problem(.diskFailure, text)
    case .stalled: Problem(.diskFailure, text, remedy: "repair the disk of the data directory; the node resumes by itself")
    case .slow: Problem(.diskFailure, text, severity: .warning, remedy: "give the data directory a faster or less busy disk")
    }
  }

  private func ofQuorum(_ view: ClusterView) async -> [Problem] {
    if let waiting = view.waitForFounders {
      return [Problem(.starting, waiting, severity: .info)]
    }
    var problems: [Problem] = []
    if view.lacksVoters, view.exclusion == nil {
      problems.append(Problem(.noQuorum, view.noQuorum.message, scope: .local).withoutRemedy)
    }
    if let trouble = await identities.trouble {
      problems.append(
        Problem(.certificateInvalid, trouble, severity: .warning, scope: view.quorum.isReachable ? .node : .local))
    }
    return problems
  }

  private func ofMembers(_ view: ClusterView) -> [Problem] {
    var problems = view.clockLeads.sorted { $0.key < $1.key }.map { name, seconds in
      Problem(
        .clockSkew,
        "the clock of \(name) is \(abs(seconds)) s \(seconds > 0 ? "ahead of" : "behind") this node's; "
          + "certificates may be refused: let both follow one time server", scope: .local)
    }
    for member in view.members where view.control.desiredState(of: member.name) == .draining {
      let text =
        "\(member.name) drains: it gets no new requests; to put it back into service: mesh-node node undrain \(member.name)"
      problems.append(Problem(.draining, text))
    }
    for member in view.members where member.state.isLive && member.hosts.reached(from: parts.node.hosts) == nil {
      let text = "\(member.name) and this node have no address family in common: give one of them a secondAddress"
      problems.append(Problem(.nodeUnreachable, text, severity: .warning))
    }
    return problems
  }

  private func ofGossip(_ view: ClusterView) async -> [Problem] {
    var problems: [Problem] = []
    if case let unreached = await cluster.unreachedByUDP.map(\.string).sorted(), !unreached.isEmpty {
      let text =
        "gossip by UDP gets no answer from \(unreached.joined(separator: ", ")), so updates spread slowly: "
        + "open UDP \(parts.file.ports.link) between the hosts, in both directions"
      problems.append(Problem(.gossipFailure, text))
    }
    // Report only if all members are alive, since probing dead nodes also raises the Lifeguard health score.
    if view.localHealthScore > 0, view.members.count > 1, view.members.allSatisfy({ $0.state == .alive }) {
      let text =
        "gossip probes of this node went unanswered lately (health score \(view.localHealthScore)), "
        + "so it waits longer before it suspects others"
      problems.append(Problem(.busy, text))
    }
    if case let seconds = await cluster.gracePeriod.components.seconds, seconds >= Self.noticeableGraceSeconds {
      let text =
        "this node or its peers are short of CPU: failures are noticed, and new workloads known, about \(seconds) s later"
      problems.append(Problem(.busy, text))
    }
    return problems
  }

  private func ofCredentials(_ view: ClusterView) async -> [Problem] {
    // An evicted node may know that the join secret was rotated, but is not supposed to have the new one.
    guard view.exclusion == nil else { return [] }
    var problems = await (gateways.notes + secretFetcher.notes).map { Problem(.credentialsMissing, $0) }
    if !cluster.secrets.isShared, !cluster.isWorker {
      let text = "no member has given this node the key of the Secrets yet: what needs a Secret is not served"
      problems.append(Problem(.credentialsMissing, text, remedy: "start a control node that has it"))
    }
    if cluster.joinSecrets.joinSecret == nil, cluster.secrets.isShared {
      let text =
        "no member has given this node the join secret, without which the Secrets of a backup cannot be restored; "
        + "upgrade and start a node that has it, or make a new one: mesh-node cluster rotate-join-secret"
      problems.append(Problem(.credentialsMissing, text))
    }
    let others = view.nodesWithAnotherSecret(than: view.control.identity?.secret.check ?? cluster.secrets.check).map(\.string)
    if !others.isEmpty {
      let text = "the join secret of \(others.joined(separator: ", ")) is another one: the file has to be the same on all hosts"
      problems.append(Problem(.credentialsMissing, text, scope: .cluster))
    }
    return problems
  }
}
