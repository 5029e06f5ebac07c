import AdminProtocol
import MeshObjects
import Primitives

/// `policy lift` deletes the workloads' policies in one revision. Deleted singly, the last ALLOW policy would deny all other
/// callers.
struct PolicyLift {
  private static let timeout: Duration = .seconds(30)

  let arguments: Arguments

  func run() throws -> ExitStatus {
    let client = try AdminClient(arguments)
    let format = try arguments.format
    let isDryRun = arguments.flag("dry-run")
    let revision = try client.call(AdminAPI.status).revision
    let all = try client.objects("kind=AuthorizationPolicy,PeerAuthentication")
    func isChosen(_ object: StoredObjectInfo) -> Bool {
      arguments.namespaceFilter == nil || object.namespace == arguments.namespaceFilter
    }
    let obstacles = try client.call(AdminAPI.liftObstacles)
    var mayStillRefuse = false
    for object in all where isChosen(object) {
      // A policy is kept if it selects only gateways, or nothing that runs.
      guard let kept = Self.entry(of: object, in: obstacles.staying) else { continue }
      let selectsNothing = kept.gateways.isEmpty
      if selectsNothing { mayStillRefuse = true }
      let reason =
        selectsNothing
        ? "selects no workload that runs; lift it again when one does" : "protects \(kept.gateways.joined(separator: " and "))"
      note("\(Self.title(object)) stays, as it \(reason)")
    }
    let workloadPolicies = all.filter { Self.entry(of: $0, in: obstacles.staying) == nil }
    let lifted = workloadPolicies.filter(isChosen)
    for meshWide in workloadPolicies where !isChosen(meshWide) && meshWide.namespace == "istio-system" {
      mayStillRefuse = true
      note("\(Self.title(meshWide)) holds for the whole mesh, and may now refuse calls that the lifted policies admitted")
    }
    try judgeGateways(losing: lifted, obstacles)
    guard !lifted.isEmpty else {
      try showNoChange(at: client, as: format, table: ["there is no policy to lift"])
      return .done
    }
    var request = DeleteRequest(
      objects: [], sources: lifted.map { ConfigSource(name: Self.title($0), text: $0.json) }, namespace: "default",
      dryRun: isDryRun,
      wait: true, timeoutMilliseconds: Int(Self.timeout.inMilliseconds))
    request.expectedRevision = revision
    let report = try client.call(AdminAPI.delete, request, timeout: Self.timeout + .seconds(5))
    defer {
      if !isDryRun {
        let outcome =
          mayStillRefuse
          ? "the policies that stay may still refuse callers"
          : "these workloads admit every caller now, except at private ports"
        note("\(outcome); to bring the policies back: mesh-node rollback \(revision)")
      }
    }
    return try conclude(report, as: format, dryRun: isDryRun, waited: true)
  }

  private func note(_ text: String) { Terminal.errorLine(Terminal.styled("note: ", .yellow) + Terminal.clean(text)) }

  private static func title(_ object: StoredObjectInfo) -> String { "\(object.kind) \(object.namespace)/\(object.name)" }

  private static func entry(of object: StoredObjectInfo, in policies: [LiftObstacles.Policy]) -> LiftObstacles.Policy? {
    guard object.kind == ObjectKind.authorizationPolicy.rawValue else { return nil }
    return policies.first { $0.namespace == object.namespace && $0.name == object.name }
  }

  /// Throws if a lifted policy also protects a gateway. With `--force`, it only prints a note for each such policy.
  private func judgeGateways(losing lifted: [StoredObjectInfo], _ obstacles: LiftObstacles) throws {
    let losses = lifted.compactMap { object in
      Self.entry(of: object, in: obstacles.shared).map {
        "\(Self.title(object)) also protects \($0.gateways.joined(separator: " and "))"
      }
    }
    guard losses.isEmpty || arguments.flag("force") else {
      throw CommandFailure(
        losses.joined(separator: "; ")
          + ". Nothing was changed. Copy the rules to a policy that selects only the gateway, and then add --force")
    }
    losses.forEach(note)
  }
}
