import ActorCluster
import Membership
import Transport

/// Breaks the initialisation cycle between the core and its drivers, by forwarding their outputs once the core exists.
final class DriverOutputs {
  weak var core: ClusterCore?

  private func gracePeriod() -> Duration { core?.membership.gracePeriod ?? .zero }
  private func diskGracePeriod() -> Duration { core?.healthPoll.diskGracePeriod ?? .zero }

  var raftOutputs: RaftDriver.Outputs {
    RaftDriver.Outputs(
      send: { [self] message, node, isBulk in core?.send(.raft, isBulk ? .bulk : .urgent, message, to: node) },
      applied: { [self] entry in core?.applied(entry) },
      settling: { [self] in core?.publisher.publishPending() },
      restored: { [self] in core?.restored() },
      leadershipChanged: { [self] in core?.leadershipChanged() },
      faultChanged: { [self] _ in core?.faultChanged() },
      contradicted: { [self] leader in core?.takeState(of: leader) },
      diverged: { [self] state in core?.withdraw(.diverged(from: state)) },
      gracePeriod: { [self] in gracePeriod() / 2 + diskGracePeriod() })
  }

  var healthPollOutputs: HealthPollDriver.Outputs {
    HealthPollDriver.Outputs(
      situation: { [self] in core?.situation },
      send: { [self] message, node in core?.send(.rollCall, .urgent, message, to: node) },
      takeState: { [self] leader in core?.takeState(of: leader) },
      healthChanged: { [self] isSignificant in core?.healthChanged(isSignificant: isSignificant) })
  }

  var observerOutputs: ObserverDriver.Outputs {
    ObserverDriver.Outputs(
      send: { [self] message, node, isBulk in core?.send(.catchUp, isBulk ? .bulk : .urgent, message, to: node) },
      peers: { [self] in core?.livePeers ?? [] },
      apply: { [self] entries in core?.raft.follow(entries) },
      install: { [self] state in core?.raft.follow(state) },
      diverged: { [self] state in core?.withdraw(.diverged(from: state)) },
      leaderHeard: { [self] in
        core?.healthPoll.lookNow()
        core?.publish(.raft)
      }, gracePeriod: gracePeriod)
  }

  var roleOutputs: RoleDriver.Outputs {
    RoleDriver.Outputs(
      send: { [self] message, node in core?.send(.lease, .urgent, message, to: node) },
      leader: { [self] in core?.leader },
      leaderHoldsLease: { [self] in core?.leaderHoldsLease() ?? false },
      propose: { [self] command in core?.proposeQuietly(command) },
      proposeAsLeader: { [self] command in core?.proposeAsLeader(command) },
      heldRolesChanged: { [self] in core?.publish(.roles) }, gracePeriod: { [self] in gracePeriod() + diskGracePeriod() })
  }

  var membershipOutputs: MembershipDriver.Outputs {
    var outputs = MembershipDriver.Outputs()
    outputs.sendStream = { [self] message, node, address in core?.sendStream(message, to: node, at: address) }
    outputs.membersChanged = { [self] changes in core?.membersChanged(changes) }
    outputs.incarnationRaised = { [self] incarnation in core?.incarnationRaised(incarnation) }
    outputs.registryDiffers = { [self] node, digest in core?.registry.heard(digest: digest, from: node) }
    outputs.isBarred = { [self] node, host in core?.isBarred(node, at: host) ?? false }
    return outputs
  }

  var registryOutputs: RegistryDriver.Outputs {
    RegistryDriver.Outputs(
      send: { [self] message, node in core?.send(.registry, .bulk, message, to: node) },
      changed: { [self] in core?.registryChanged($0) },
      digestChanged: { [self] digest in core?.membership.feed(.registryDigest(digest)) },
      gracePeriod: gracePeriod)
  }
}
