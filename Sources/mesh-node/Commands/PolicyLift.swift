import Admin
import MeshObjects
import Primitives

/// `policy lift`: deletes the policies of workloads in one revision. One by one, the last ALLOW policy would shut out all others.
struct PolicyLift {
  private static let timeout: Duration = .seconds(30)

  let arguments: Arguments

  func run() throws -> ExitStatus {
    let (client, format, isDryRun) = (try AdminClient(arguments), try arguments.format, arguments.flag("dry-run"))
    let revision = try client.call(AdminAPI.status).revision
    let all = try client.objects("kind=AuthorizationPolicy,PeerAuthentication")
    let chosen = all.filter { arguments.namespaceFilter ?? $0.namespace == $0.namespace }
    let lifted = chosen.filter { !Self.guardsGateway($0) }
    for kept in chosen.filter(Self.guardsGateway) { note("\(Self.title(kept)) stays, as it guards a gateway") }
    for wide in all where !chosen.contains(wide) && wide.namespace == "istio-system" && !Self.guardsGateway(wide) {
      note("\(Self.title(wide)) holds for the whole mesh, and may now refuse calls that the lifted policies admitted")
    }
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
        note("these workloads admit every caller now; to bring the policies back: mesh-node rollback \(revision)")
      }
    }
    return try conclude(report, as: format, dryRun: isDryRun, waited: true)
  }

  private func note(_ text: String) { Terminal.errorLine(Terminal.styled("note: ", .yellow) + Terminal.clean(text)) }

  private static func title(_ object: StoredObjectInfo) -> String { "\(object.kind) \(object.namespace)/\(object.name)" }

  /// Gateways face the internet, and the way back does not need them open.
  private static func guardsGateway(_ stored: StoredObjectInfo) -> Bool {
    let limits = JSONValue.Limits(bytes: 4 << 20, depth: 64, values: 1 << 20)
    guard stored.kind == "AuthorizationPolicy",
      let spec = (try? JSONValue(parsing: Array(stored.json.utf8), limits: limits))?["spec"]
    else { return false }
    let targets = (spec["targetRefs"]?.array ?? []) + [spec["targetRef"]].compactMap(\.self)
    let labels = spec["selector"]?["matchLabels"]
    return targets.contains { $0["kind"]?.string?.hasPrefix("Gateway") == true }
      || labels?["istio"] != nil || labels?["gateway.networking.k8s.io/gateway-name"] != nil
      || labels?["app"]?.string?.hasSuffix("gateway") == true && stored.namespace == "istio-system"
  }
}
