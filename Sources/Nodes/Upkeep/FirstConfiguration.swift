import Admin
import Cluster
import Consensus
import FeatureSupport
import MeshActors
import MeshObjects
import NodeSetup
import Primitives
import Problems
import Telemetry

/// Applies the cluster file's `config` to a cluster that has no configuration yet, and reports why if that fails.
///
/// Only the holder of the configuration role applies it, from the files of its own host.
actor FirstConfiguration: NodeComponent {
  /// Signalled while this node holds the role.
  nonisolated let wakeup = Wakeup()
  private let file: ClusterFile
  private let cluster: ClusterRuntime
  private let client: ConfigurationClient
  private let log: NodeLog
  private let audit: AuditLog?
  private var lastProblem: String?

  /// The time within which the configuration role's holder applies its own files, if it can.
  private static let holderTime: Duration = .seconds(5)
  private static let timeout: Duration = .seconds(20)
  private static let remedy: String = "a new cluster stays empty until you run: mesh-node apply -f PATH"

  init(of file: ClusterFile, cluster: ClusterRuntime, client: ConfigurationClient, log: NodeLog, audit: AuditLog?) {
    self.file = file
    self.cluster = cluster
    self.client = client
    self.log = log
    self.audit = audit
  }

  /// None once the cluster has any configuration, because `config` is not read after that.
  func problems() async -> [Problem] {
    let view = cluster.view
    guard view.control.revision == .zero, let lastProblem else { return [] }
    let applier = view.control.roles[.configuration].holder ?? view.aliveNodes.min()
    let isApplying = applier == cluster.local.name
    return [Problem(.firstConfiguration, lastProblem, scope: isApplying ? .node : .local)]
  }

  /// Runs until the cluster has a configuration, or has accepted or refused this node's.
  func run() async {
    var isReadable = false
    var isValidated = false
    // Since when some node has held the role. If the cluster is still empty after `holderTime`, other nodes find out why.
    var heldSince: ContinuousClock.Instant?
    await Reconciler(wakeup: wakeup).run {
      let view = cluster.view
      guard !file.config.isEmpty, view.control.revision == .zero else { return .done }
      let holder = view.control.roles[.configuration].holder
      heldSince = holder == nil ? nil : heldSince ?? .now
      if !isReadable {
        let problem = SeedConfiguration.readingProblem(of: file)
        isReadable = problem == nil
        note(problem.map { "\($0); \(Self.remedy)" })
      }
      if isReadable, view.heldRoles.contains(.configuration) {
        if await apply() { return .done }
      } else if isReadable, !isValidated, let holder, let heldSince, heldSince.duration(to: .now) > Self.holderTime {
        isValidated = await validate(appliedBy: holder)
      }
      return .after(.seconds(1))
    }
  }

  /// Returns whether the cluster accepted or refused the configuration.
  private func apply() async -> Bool {
    do {
      let change = try change(isDryRun: false)
      let reply = try await client.submit(change, deadline: .now + Self.timeout)
      audit?.note(change, reply) { [path = file.path] in $0.add("file", path) }
      for finding in reply.findings where finding.code != Finding.Code.gatewayPort { log.warning(Self.words(finding)) }
      if reply.isAccepted { log.info("applied the configuration that \(file.path) names: revision \(reply.revision)") }
      note(refusal(in: reply))
      return true
    } catch {
      if !Task.isCancelled { note("the \"config\" of \(file.path) is not applied yet: \(error)") }
      return false
    }
  }

  /// On a node without the role, finds out why the cluster has no configuration. Returns whether the cluster responded.
  private func validate(appliedBy holder: NodeName) async -> Bool {
    guard let reply = try? await client.submit(change(isDryRun: true), deadline: .now + Self.timeout) else { return false }
    guard reply.revision == 0 else { return true }
    let unapplied = "the \"config\" of \(file.path) is valid here, but \(holder) has not applied it on its host; \(Self.remedy)"
    note(refusal(in: reply) ?? (reply.changes.isEmpty ? nil : unapplied))
    return true
  }

  private func change(isDryRun: Bool) throws(FileError) -> ConfigChange {
    ConfigChange(
      .apply(try SeedConfiguration.sources(file), isStrict: false), isDryRun: isDryRun,
      author: "\(cluster.local.name): \(file.path)")
  }

  private func refusal(in reply: ConfigReply) -> String? {
    guard !reply.isAccepted else { return nil }
    let first = reply.findings.first { $0.severity == .error }.map { ": \(Self.words($0))" } ?? ""
    return "the \"config\" of \(file.path) was refused\(first); \(Self.remedy)"
  }

  private static func words(_ finding: Finding) -> String { "\(finding.source):\(finding.line): \(finding.reason)" }

  private func note(_ problem: String?) {
    if let problem, problem != lastProblem { log.warning(problem) }
    lastProblem = problem
  }
}
