import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Membership
import MeshActors
import Primitives

/// Turns hardening on or off for `mesh-node cluster harden`, and collects the findings of all nodes.
struct ClusterHardening {
  let cluster: ClusterRuntime
  let nodeFindings: NodeFindings
  let nodeInspection: NodeInspection

  private var liveNodes: [NodeName] { cluster.view.members.filter(\.state.isLive).map(\.name).sorted() }

  /// `scope=node` asks no other node.
  func report(_ query: QueryParameters) async -> HardeningReport {
    guard query["scope"] == "node" else { return await report() }
    return HardeningReport(
      hardened: cluster.view.control.rights.isHardened,
      findings: Self.joined([cluster.local.name: await nodeFindings.all()]),
      missing: [], blockedBy: [])
  }

  private func report() async -> HardeningReport {
    let view = cluster.view
    let live = Set(liveNodes)
    var missing: [NodeName: String] = [:]
    for name in view.control.trust.nodes.union(view.control.configuration.members).subtracting(live) {
      missing[name] = "is not running; start it, or: mesh-node node forget \(name)"
    }
    let (found, silent) = await nodeInspection.gather(from: live.sorted()) {
      Array(try await findings(on: $0).prefix(HardeningLimits.findingsMax + 1))
    }
    for (name, reason) in silent { missing[name] = "did not answer: \(reason)" }
    // An unresponsive worker node must not prevent hardening.
    let blocking = missing.keys.filter { !view.control.rights.isWorker($0) }.sorted()
    return HardeningReport(
      hardened: view.control.rights.isHardened, findings: Self.joined(found), missing: RequestSearch.list(missing),
      blockedBy: blocking.map(\.string))
  }

  private func findings(on name: NodeName) async throws -> [HardeningFinding] {
    name == cluster.local.name ? await nodeFindings.all() : try await nodeInspection.hardeningFindings(on: name)
  }

  /// Merges identical findings, and puts first those where hardening would break something.
  static func joined(_ found: [NodeName: [HardeningFinding]]) -> [HardeningFinding] {
    var nodes: [HardeningFinding: [String]] = [:]
    for (name, findings) in found.sorted(by: { $0.key < $1.key }) {
      for finding in Set(findings) { nodes[finding, default: []].append(name.string) }
    }
    func rank(_ finding: HardeningFinding) -> (Int, String, String) {
      let urgency = if finding.effect == .stops { 0 } else if finding.effect == .closes { 1 } else { 2 }
      return (urgency, finding.subject, finding.reason)
    }
    return nodes.sorted { rank($0.key) < rank($1.key) }.map { finding, names in
      var finding = finding
      finding.nodes = names
      return finding
    }
  }

  /// Returns once all live nodes have applied the new setting.
  func set(hardened: Bool) async throws -> HardeningReport {
    if hardened, !cluster.view.control.rights.isHardened {
      let before = await report()
      let reasons = before.missing.filter { before.blockedBy.contains($0.name) }.map { "\($0.name) \($0.problem)" }
      guard reasons.isEmpty else {
        throw AdminFailure(code: .conflict, message: "nothing was changed:\n" + reasons.joined(separator: "\n"))
      }
    }
    try await ControlLog(cluster: cluster).commit(.changeRights(.harden(hardened)))
    try await awaitNodes(hardened: hardened)
    return await report()
  }

  private func awaitNodes(hardened: Bool) async throws {
    let deadline = ContinuousClock.now + ControlLog.timeout
    var waiting = liveNodes
    while true {
      let replies = await askAll(waiting) { try? await nodeInspection.servesHardened(on: $0) }
      waiting = replies.filter { $0.value != hardened }.map(\.key).filter(Set(liveNodes).contains)
      if waiting.isEmpty { return }
      guard ContinuousClock.now < deadline else {
        let names = waiting.map(\.string).joined(separator: ", ")
        throw AdminFailure(
          code: .timeout,
          message: "the change is made, but these nodes do not say that they have it: \(names); see mesh-node status there")
      }
      try await Task.sleep(for: .milliseconds(50))
    }
  }
}

enum HardeningLimits {
  /// The limit per node: more than anybody reads, and far below the size limit of a remote call.
  static let findingsMax = 500
  /// The most endpoint host names that one report resolves. All lookups run concurrently.
  static let namesMax = 512
  static let resolvingTime: Duration = .seconds(2)
  /// The timeout for a node's findings. Scanning all sockets and processes takes seconds on a busy host.
  static let answerTime: Duration = .seconds(20)
}
