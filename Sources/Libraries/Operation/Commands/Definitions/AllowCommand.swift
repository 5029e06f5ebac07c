import AdminProtocol
import MeshObjects
import Primitives

extension Command {
  static let allow = Command(
    "allow", .security, scope: .cluster, operands: "CALLER ... TARGET",
    summary: "allow some callers to reach a service, and deny the rest",
    discussion: """
      Creates the AuthorizationPolicy allow-TARGET or adds the callers to it, prints it, and waits until every node serves it.
      A CALLER is an application, NAMESPACE/SERVICEACCOUNT or a SPIFFE id. An application is refused if others that you have
      not listed may have its account. TARGET is an application, or a ServiceEntry or its host name.

      Once a target has an ALLOW policy, it refuses all other callers, so list them all in the first command. --dry-run shows
      the recorded calls that would be refused.

      With --everywhere there is no TARGET: the callers may reach every workload of the namespace, as operators need to. That
      policy is also the namespace's default deny.
      """,
    examples: [
      "mesh-node policy allow web jobs db --dry-run",
      "mesh-node policy allow monitoring/prometheus db --port 9187",
      "mesh-node policy allow jobs db --remove",
      "mesh-node policy allow default/operator --everywhere --dry-run",
    ],
    options: [
      .value("port", "PORT", "only this port, on which the target's application listens; repeatable"),
      .flag("everywhere", "the target is every workload of the namespace"),
      .flag("remove", "remove the callers from the policy"),
      .flag("dry-run", "show the policy and what it would refuse, without applying it"),
      timeoutOption, namespaceOption,
    ]
  ) { arguments in
    let operands = arguments.operands + (arguments.flag("everywhere") ? [AllowRequest.everywhere] : [])
    guard operands.count >= 2, let target = operands.last else {
      throw UsageError(
        "specify the callers and the target: mesh-node policy allow CALLER TARGET, for example mesh-node policy allow web db")
    }
    let ports = try arguments.allValues("port").map { text throws(UsageError) in
      guard let port = UInt16(text), port > 0 else { throw UsageError("--port is a number from 1 to 65535, not '\(text)'") }
      return port
    }
    let format = try arguments.format
    let timeout = try arguments.duration("timeout") ?? OptionDefault.changeTimeout
    let request = AllowRequest(
      callers: operands.dropLast(), target: target, namespace: arguments.namespace,
      ports: ports,
      remove: arguments.flag("remove"), dryRun: arguments.flag("dry-run"), timeoutMilliseconds: Int(timeout.inMilliseconds))
    let answer = try AdminClient(arguments).call(AdminAPI.allow, request, timeout: timeout + .seconds(10))
    for note in answer.notes { Terminal.errorLine(Terminal.styled("note: ", .yellow) + Terminal.clean(note)) }
    if request.dryRun, arguments.flag("everywhere"), !request.remove {
      // A default-deny policy applied without its ALLOW policies would refuse every call.
      let advice = "apply this policy with those for the other callers; mesh-node apply --dry-run judges them together"
      Terminal.errorLine(Terminal.styled("note: ", .yellow) + advice)
    } else {
      answer.report.recordedCalls?.warn(isDryRun: request.dryRun)
    }
    try show(answer, as: format) { answer in
      let policy = answer.policy.split(separator: "\n").map { Terminal.clean(String($0)) }
      // A dry run prints nothing but YAML, for a file or for `apply`.
      guard !request.dryRun else { return policy }
      var report = answer.report
      for index in report.changes.indices { report.changes[index].detail = nil }
      return policy + [""] + reportLines(report, dryRun: false, waited: true)
    }
    return answer.report.lagging.isEmpty ? .done : .failed
  }
}
