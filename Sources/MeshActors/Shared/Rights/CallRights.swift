import Cluster
import Primitives
import Transport

/// The table of who may make which remote call. A call that is not in it is refused to everybody.
///
/// Every node applies it, a worker node too, before a call's arguments are decoded.
public enum CallRights {
  struct Rule {
    let callers: Set<PeerClass>
    /// The words that complete "may not …" in a refusal.
    let act: String
    init(_ callers: Set<PeerClass>, _ act: String) {
      self.callers = callers
      self.act = act
    }
  }

  /// Calls that send or receive the cluster's keys require a caller that the Raft log has already admitted.
  private static let admittedControl: Set<PeerClass> = [.control]
  private static let control: Set<PeerClass> = [.control, .joiningControl]
  private static let members: Set<PeerClass> = [.control, .joiningControl, .worker]
  /// Any peer may call `propose`, since `CommandRights` authorizes the command itself.
  private static let anyPeer = Set(PeerClass.allCases)

  static let table: [String: Rule] = [
    "ConfigActor.submit(_:)": Rule(control, "change the configuration"),
    "ConfigActor.propose(_:)": Rule(anyPeer, "propose a command"),
    "ConfigActor.propose(_:for:)": Rule(anyPeer, "propose a command"),
    "ConfigActor.decidedRevision()": Rule(members, "ask for the latest revision"),
    "ConfigActor.decidedStoreRevision()": Rule(members, "ask for the latest revision"),
    "ConfigActor.secretsKey()": Rule(admittedControl, "get the key of the Secrets"),
    "CertificateAuthorityActor.issueNodeCertificate(request:)": Rule(members, "get a node's certificate"),
    "CertificateAuthorityActor.issueWorkloadCertificate(request:row:)": Rule(members, "get a workload's certificate"),
    "ChallengeActor.serve(_:)": Rule(control, "wait for another node's challenges"),
    "DiscoveryActor.registryDigest()": Rule(control, "compare registries"),
    "ProxyActor.awaitServing(revision:)": Rule(control, "wait for another node's revision"),
    "ProxyActor.awaitRouting(row:)": Rule(members, "wait until a workload is routed to"),
    "ProxyActor.portOwner(at:)": Rule(members, "ask which workload listens at a port"),
    "ProxyActor.servedRevision()": Rule(control, "read another node's revision"),
    "ProxyActor.unopenedPorts()": Rule(control, "read another node's ports"),
    "ProxyActor.recordedCalls()": Rule(control, "read another node's recorded calls"),
    "ProxyActor.dryRunCounts()": Rule(control, "read another node's dry-run counts"),
    "ProxyActor.traffic(_:)": Rule(control, "read another node's traffic"),
    "ProxyActor.pastRequests(_:)": Rule(control, "read another node's requests"),
    "ProxyActor.tap(_:)": Rule(control, "tap another node's requests"),
    "RelayActor.collect(_:)": Rule(control, "have other nodes asked for their revision and traffic"),
    "RelayActor.awaitRouting(_:)": Rule(members, "wait until other nodes route to a workload"),
    "DiagnosisActor.part(_:)": Rule(control, "read another node's log and diagnosis"),
    "DiagnosisActor.inspect(_:_:)": Rule(control, "inspect another node's routes and ports"),
    "ModuleActor.part(_:_:)": Rule(control, "copy another node's modules"),
    "ModuleActor.meshWidePart(_:_:)": Rule(members, "copy a module of the root namespace"),
    "CredentialActor.token(_:_:)": Rule(members, "get a workload's token"),
    "CredentialActor.secrets(_:)": Rule(members, "get a workload's Secrets"),
    "LoginActor.key(_:)": Rule(members, "get the key of a login's cookies"),
    "LoginActor.refresh(_:_:)": Rule(members, "have a login refreshed"),
    "LoginActor.revoke(_:_:)": Rule(members, "report a logout"),
    "LoginActor.revoked(_:_:)": Rule(members, "compare logouts"),
    "RateLimitActor.lend(_:)": Rule(members, "borrow from a rate limit"),
    "RateLimitActor.giveBack(_:)": Rule(control, "recall a loan of a rate limit"),
    "RateLimitActor.note(_:)": Rule(control, "report on a rate limit as its owner"),
    "ReachabilityActor.connectBack(to:)": Rule(members, "ask for a probe of its gateway's port"),
    "ReachabilityActor.connectBack()": Rule(members, "ask for a probe of its mesh port"),
    "ReachabilityActor.doubt()": Rule(members, "ask for a new survey of this node's mesh port"),
    "JoinSecretActor.share()": Rule(admittedControl, "get the join secret"),
    "JoinSecretActor.present(knowing:)": Rule(admittedControl, "get the join secret"),
    "JoinSecretActor.prepare(_:)": Rule(control, "replace the join secret"),
    "JoinSecretActor.keep(_:)": Rule(admittedControl, "replace the join secret"),
    "JoinSecretActor.sealAnew()": Rule(control, "seal the Secrets anew"),
  ]

  /// Returns the reason why the node may not make the call, or nil if it may.
  static func denial(of call: String, by node: NodeName, _ peer: PeerClass) -> DeniedAction? {
    guard let rule = table[call] else {
      return DeniedAction(.node(node), mayNot: "call \(call)", needs: "a right that no node has")
    }
    return rule.callers.contains(peer) ? nil : peer.denial(of: rule.act, to: node)
  }

  /// Enforces the table for a node's actor system, and audits each refusal.
  package static func gate(of cluster: ClusterRuntime) -> CallGate {
    { target, peer in
      let peerClass = cluster.peerClass(of: peer)
      if let denied = denial(of: target.name, by: peer.node, peerClass) {
        // A control node may call just before it is admitted. That is not a violation, so return a retryable error.
        guard peerClass != .joiningControl else { return .refused(MeshError(.unavailable, denied.description)) }
        return .refused(cluster.refusal(denied))
      }
      if peerClass.speaksForTheLog { return .inSharedMailbox }
      return peerClass == .worker ? .inOwnMailbox : .inStrangersMailbox
    }
  }
}

extension ClusterRuntime {
  /// On a worker node, the error to return instead of querying another node, which would only refuse and audit the call.
  public nonisolated func refusalToAsk(_ node: NodeName) -> MeshError? {
    guard node != local.name, isWorker else { return nil }
    return MeshError(.unauthorized, "only control nodes read the reports of others; \(PeerClass.workersRemedy(local.name))")
  }

  /// Audits the refusal of another node's call, and returns the error for that node.
  package nonisolated func refusal(_ act: DeniedAction) -> MeshError {
    denied(act)
    return MeshError(.unauthorized, act.description)
  }
}
