import Cluster
import Consensus
import Networking
import Primitives

/// The table of who may put which command into the log. The leader applies it to the commands of all other nodes.
struct CommandRights {
  enum Verdict: Equatable {
    /// The command enters the log. A worker node's command is reduced to the part that the node may decide.
    case propose(ControlCommand)
    /// The command counts as done, and changes nothing.
    case skip
    /// The caller does not hold the role. This is not a violation: one of the two nodes has a stale view of the role.
    case notHolder(Role)
    case denied
  }

  let caller: NodeName
  let peerClass: PeerClass
  let control: ControlState
  /// `ClusterRuntime.mayAnnounceAuthority` of the caller.
  let mayAnnounceAuthority: Bool
  /// The address of the caller's link.
  var linkHost: IPAddress?

  func judge(_ command: ControlCommand) -> Verdict {
    let isControl = peerClass == .control
    func allowed(if condition: Bool) -> Verdict { condition ? .propose(command) : .denied }
    func allowedToHolder(_ role: Role) -> Verdict {
      if peerClass.speaksForTheLog, control.roles[role].holder == caller { return .propose(command) }
      return isControl ? .notHolder(role) : .denied
    }
    switch command {
    case .configuration: return allowedToHolder(.configuration)
    case .releaseRole(let role, _): return allowedToHolder(role)
    case .removeTrustAnchor: return allowedToHolder(.certificateAuthority)
    case .allocateAddresses: return allowedToHolder(.discovery)
    case .addTrustAnchor(let node, let certificate):
      guard node == caller, Self.keyOfAuthority(certificate) != nil else { return .denied }
      // A worker node may only renew the CA that it joined with.
      let isRenewal =
        control.trust.nodes.contains(caller)
        && control.refusal(ofAuthority: certificate, forWorker: caller) == nil
      return allowed(if: peerClass == .worker ? isRenewal : peerClass.speaksForTheLog && mayAnnounceAuthority)
    // A control node vouches that the joining node proved the token and offered this CA.
    case .joinByToken(let join): return allowed(if: isControl && Self.keyOfAuthority(join.certificate) != nil)
    case .admitNode(let node) where peerClass == .worker: return judgeMove(to: node)
    // A control node may also vouch for a node of its cluster file, which has proved the join secret to it.
    case .admitNode(let node): return allowed(if: isControl && control.desiredState(of: node.name) != .gone)
    case .setDesiredState(caller, let posture) where peerClass == .worker: return judgeStateChange(posture)
    // Operators issue these commands from any control node.
    case .createToken, .revokeToken, .setDesiredState, .forgetNode, .transferRole, .addGossipKey, .changeSecret, .freeAddresses,
      .changeSettings, .changeRights:
      return allowed(if: isControl)
    case .noop: return allowed(if: peerClass.speaksForTheLog)
    // Only the leader itself proposes these.
    case .assignRole, .identify: return .denied
    }
  }

  /// Judges a worker node's request to change its own address, which no other node may have. Nothing else about it changes.
  private func judgeMove(to wanted: AdmittedNode) -> Verdict {
    guard wanted.name == caller, let known = control.nodes[caller], let address = IPAddress(wanted.address),
      !control.nodes.values.contains(where: { $0.name != caller && IPAddress($0.address) == address })
    else { return .denied }
    // Accept only the link's address, since calls to it reach the node's workloads. A mismatch may be NAT, so just skip.
    guard address == linkHost else { return .skip }
    return .propose(
      .admitNode(AdmittedNode(name: caller, address: wanted.address, locality: known.locality, canIssue: known.canIssue)))
  }

  /// Judges a worker node's request to change its own state.
  /// The log does not say who has drained a node, so only a control node ends a drain.
  private func judgeStateChange(_ posture: DesiredNodeState) -> Verdict {
    switch (control.desiredState(of: caller), posture) {
    case (_, .gone), (.draining, .active): .denied
    // A drained node stays drained when it leaves, since its next start would otherwise make it active.
    case (.draining, .leaving): .skip
    default: .propose(.setDesiredState(caller, posture))
    }
  }

  /// Returns the key of a CA certificate, or nil for any other certificate, which would only fill the bundle.
  private static func keyOfAuthority(_ der: [UInt8]) -> PublicKey? {
    guard let certificate = try? Certificate(der: der), certificate.isAuthority else { return nil }
    return try? certificate.publicKey
  }

  func denial(of command: ControlCommand) -> DeniedAction {
    let audited = AuditedCommand(command)
    let act = "propose " + [audited.action, audited.name].filter { !$0.isEmpty }.joined(separator: " ")
    guard peerClass == .control else { return peerClass.denial(of: act, to: caller) }
    return DeniedAction(.node(caller), mayNot: act, needs: "the leadership of the voters, or a valid subject")
  }
}
