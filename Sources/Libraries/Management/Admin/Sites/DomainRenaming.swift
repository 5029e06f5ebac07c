import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import Membership
import MeshActors
import Primitives
import Sites
import SnapshotModel

/// Gives the workloads of a running cluster another trust domain: first all nodes accept it, then the CA issues under it.
struct DomainRenaming {
  /// The query sent to each node after each of the two steps of the renaming.
  struct Question: Codable {
    let name: String
    let isShown: Bool
  }

  let cluster: ClusterRuntime
  let snapshots: SnapshotPublisher
  let otherSites: any OtherSites
  let configurationClient: ConfigurationClient
  let nodeInspection: NodeInspection
  private var log: RecordLog {
    RecordLog(about: "site", cluster: cluster, configuration: configurationClient, snapshots: snapshots)
  }

  /// The CA signs a certificate for every account on every node.
  private static let timeout: Duration = .seconds(120)

  func rename(_ request: NameRequest) async throws -> AdminAPI.Reply {
    let name: String = request.name
    do { try SPIFFEID.checkTrustDomain(name.utf8) } catch { throw AdminFailure.invalid(error.description) }
    if name != cluster.workloadDomains.current {
      try await check(name)
      try await write { $0.accept(name) }
      try await awaitNodes(Question(name: name, isShown: false), "do not accept it yet, so no certificate has changed")
      try await write { $0.issue(under: name) }
    }
    try await awaitNodes(Question(name: name, isShown: true), "still have certificates of the former domain")
    let former: String = cluster.workloadDomains.others.sorted().joined(separator: ", ")
    return [
      "message": "workloads have the trust domain \(name)"
        + (former.isEmpty ? "" : "; in policies, \(former) still means this site")
    ]
  }

  private func check(_ name: String) async throws {
    let domains: WorkloadDomains = cluster.workloadDomains
    let foreign: Set<String> = Set(
      try await snapshots.servedSnapshot(on: cluster.local.name).settings.workloadTLS.authorities.flatMap(\.trustDomains))
    guard domains.all.contains(name) || DomainRule.allows(name, besides: foreign) else {
      throw AdminFailure.invalid(
        "\(name) is the default, has the form of a guest's domain, or is named in caCertificates; choose another")
    }
    guard domains.all.union([name]).count <= WorkloadDomains.namesMax else {
      throw AdminFailure(
        code: .tooLarge,
        message: "a cluster has at most \(WorkloadDomains.namesMax) names in its life; take one of \(domains.all.sorted())")
    }
    let issuers: [String] = await snapshots.serving?.tokenRules.compactMap(\.issuer) ?? []
    guard !issuers.contains("spiffe://\(domains.current)") || issuers.contains("spiffe://\(name)") else {
      throw AdminFailure(
        code: .conflict,
        message:
          "a RequestAuthentication takes JWT-SVIDs of spiffe://\(domains.current); first add spiffe://\(name) to it, and to requestPrincipals"
      )
    }
  }

  private func write(_ edit: (inout WorkloadDomains) -> Void) async throws {
    try await log.write { control in
      if let site = otherSites.names(in: control).first {
        throw AdminFailure(
          code: .conflict, message: "site \(site) knows this one by its trust domain; first: mesh-node site remove \(site)")
      }
      var domains = WorkloadDomains(in: control, nodeDomain: cluster.local.trustDomain)
      edit(&domains)
      var change = AuxiliaryChange()
      change.puts = [domains.put]
      change.preconditions = [WorkloadDomains.key: control.version(of: WorkloadDomains.key)]
      return change
    }
  }

  private func awaitNodes(_ question: Question, _ state: String) async throws {
    let deadline: ContinuousClock.Instant = .now + Self.timeout
    var pauses = Backoff(from: .milliseconds(50), upTo: .seconds(2))
    var done: Set<NodeName> = []
    while case let open = cluster.view.members.filter({ $0.state.isLive && !done.contains($0.name) }).map(\.name),
      !open.isEmpty
    {
      guard ContinuousClock.now < deadline else {
        throw AdminFailure(
          code: .timeout,
          message: "\(open.map(\.string).joined(separator: ", ")) \(state); run this again, or see: mesh-node status")
      }
      try await Task.sleep(for: pauses.next())
      done.formUnion(
        await askAll(open) { (try? await nodeInspection.servesDomain(question, on: $0)) == true }.filter(\.value).map(\.key))
    }
  }
}
