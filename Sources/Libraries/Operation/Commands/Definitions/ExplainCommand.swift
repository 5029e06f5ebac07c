import AdminProtocol
import Primitives

extension Command {
  static let explain = Command(
    "explain", .inspect, scope: .cluster, operands: "[METHOD] URL | REQUEST-ID | --latest [SERVICE]",
    summary: "show how a request would be routed, or why one failed",
    discussion: """
      With a URL, evaluates the routes and the policies of the destination, without sending anything.

      With the id of a recent request, shows what all nodes know about it: first the cause, then its calls, rules, retries and
      policies. You find the id in the x-request-id header of a failed response, in the access log, or with --latest.
      """,
    examples: [
      "mesh-node explain --from productpage --header end-user=jason GET http://reviews:9080/reviews/0",
      "mesh-node explain --as default/bookinfo-reviews DELETE http://ratings:9080/ratings/0",
      "mesh-node explain --gateway 8080 --token @token.jwt http://bookinfo.example/productpage",
      "mesh-node explain --gateway 443 https://shop.example/",
      "mesh-node explain --from web tcp://db:5432",
      "mesh-node explain --gateway 53 udp://dns",
      "mesh-node explain --latest",
      "mesh-node explain --latest reviews",
      "mesh-node explain 359d2a3e-8a62-4ce1-8b07-59c1049b6722",
    ],
    options: [
      .value("from", "WORKLOAD", "the workload or service that sends the request, on any node"),
      .value("as", "WHO", "the caller that policies see: a workload, NAMESPACE/SERVICEACCOUNT or a SPIFFE id"),
      .value("gateway", "PORT", "the gateway port that receives the request, instead of --from"),
      .value("gateway-address", "IP", "with --gateway: the address, if several gateways use the port"),
      .value("header", short: "H", "NAME=VALUE", "a request header, also in curl's form 'NAME: VALUE'; repeatable"),
      .value("token", "JWT", "a bearer token of the request, or @FILE to read it from"),
      .value("namespace", short: "n", "NAMESPACE", "the namespace of the sender (default: \(OptionDefault.namespace))"),
      .flag("latest", "list recent failed requests with their ids, and the calls that the mesh has refused"),
    ]
  ) { arguments in
    if arguments.flag("latest") { return try listFailures(arguments) }
    if let id = arguments.operands.first, arguments.operands.count == 1, isRequestID(id) { return try explain(id, arguments) }
    guard let last = arguments.operands.last, arguments.operands.count <= 2 else {
      throw UsageError("specify the request: [METHOD] URL, for example GET http://reviews:9080/reviews/0")
    }
    let gateway = try arguments.port("gateway")
    let from = try arguments.value("from").map(arguments.qualified)
    let caller = arguments.value("as")
    let namesCaller: Bool = from != nil || caller != nil
    let namesGateway: Bool = gateway != nil
    guard namesCaller != namesGateway else {
      throw UsageError("specify the sender: --from WORKLOAD, --as WHO, or --gateway PORT")
    }
    var request = ExplainRequest(
      from: from?.name, gatewayPort: gateway, namespace: from?.namespace ?? arguments.namespace,
      method: arguments.operands.count == 2 ? arguments.operands[0] : "GET", url: last,
      headers: try arguments.allValues("header").map(header), caller: caller,
      token: try arguments.value("token").map(TokenArgument.bearer))
    request.gatewayAddress = arguments.value("gateway-address").map(AddressForm.canonical)
    let answer = try AdminClient(arguments).call(AdminAPI.explain, request)
    try show(answer, as: arguments.format) { answer in
      answer.text.split(separator: "\n").map { Terminal.clean(String($0)) }
        + (answer.movingAddress.map { ["address       \(Terminal.clean($0))"] } ?? [])
        + answer.notes.map { "not in force  \(Terminal.clean($0))" }
    }
    return .done
  }

  /// A UUID, or the id of a trace (W3C Trace Context).
  private static func isRequestID(_ text: String) -> Bool {
    let digits = text.utf8.filter { $0 != UInt8(ascii: "-") }
    let hyphenCount = text.utf8.count - digits.count
    return digits.count == 32 && digits.allSatisfy { ASCII.hexValue($0) != nil } && [0, 4].contains(hyphenCount)
  }

  private static func explain(_ id: String, _ arguments: Arguments) throws -> ExitStatus {
    let answer = try AdminClient(arguments).call(AdminAPI.pastRequest, query: "id=\(queryEscaped(id))")
    try show(answer, as: arguments.format) { answer in
      answer.text.split(separator: "\n", omittingEmptySubsequences: false).dropLast().map { Terminal.clean(String($0)) }
    }
    warn(ofMissing: answer.missing)
    return .done
  }

  private static func listFailures(_ arguments: Arguments) throws -> ExitStatus {
    guard arguments.operands.count <= 1, arguments.operands.first?.contains("://") != true else {
      throw UsageError("--latest lists requests: it takes no URL, and at most one service")
    }
    let service = arguments.operands.first.map { name in
      name.contains("/") ? name : arguments.value("namespace").map { "\($0)/\(name)" } ?? name
    }
    let query = service.map { "service=\(queryEscaped($0))" } ?? ""
    let answer = try AdminClient(arguments).call(AdminAPI.latestRequests, query: query)
    try show(answer, as: arguments.format) { answer in
      let refused = refusalLines(answer.refusals)
      guard answer.requests.isEmpty else { return failureLines(answer.requests) + refused }
      let subject = service.map { "no request to \(Terminal.clean($0))" } ?? "no request"
      return refused.isEmpty ? ["\(subject) has failed in the time that the nodes remember"] : Array(refused.dropFirst())
    }
    warn(ofMissing: answer.missing)
    return .done
  }

  private static func failureLines(_ requests: [RequestLine]) -> [String] {
    // Keep only the first few failures of each kind, so that a frequent one does not hide the others.
    var counts: [[String]: Int] = [:]
    let varied = requests.filter { one in
      let kind = [one.caller, one.target, one.workload, one.outcome, one.flags]
      counts[kind, default: 0] += 1
      return counts[kind, default: 0] <= CommandLineLimits.alikeFailuresShownMax
    }
    let shown = varied.prefix(CommandLineLimits.failuresShownMax)
    var table = Table("TIME", "STATUS", "TOOK", "CALLER", "SERVICE", "WORKLOAD", "REQUEST", "FLAGS", "ID")
    for one in shown {
      let workload = one.workload.split(separator: "/").last.map(String.init) ?? "-"
      table.row(
        one.clock, one.outcome, one.took, one.callerName, one.target, workload, "\(one.method) \(one.path)", one.flags, one.id)
    }
    let rest = requests.count - shown.count
    return table.lines + (rest > 0 ? ["and \(rest) more, which -o json lists"] : [])
  }

  static func warn(ofMissing nodes: [MissingNode]) {
    for node in nodes {
      Terminal.warn("what \(node.name) has seen is missing: \(Terminal.clean(node.problem))")
    }
  }

  /// `NAME=VALUE`, or in curl's forms: `NAME: VALUE`, and `NAME;` for one without a value.
  private static func header(_ text: String) throws(UsageError) -> ExplainRequest.Header {
    if text.hasSuffix(";"), !text.contains(":"), !text.contains("=") {
      return ExplainRequest.Header(name: text.dropLast().lowercased(), value: "")
    }
    guard let separator = text.firstIndex(where: { $0 == "=" || $0 == ":" }) else {
      throw UsageError("--header is NAME=VALUE, not '\(text)'")
    }
    let value = text[text.index(after: separator)...].drop { $0 == " " }
    return ExplainRequest.Header(name: String(text[..<separator]).lowercased(), value: String(value))
  }
}
