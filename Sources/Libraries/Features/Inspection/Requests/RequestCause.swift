import SnapshotModel
import Telemetry
import Traffic

/// Why a request failed, or was slow, in words for people who know nothing of flags, and what to do next.
public struct RequestCause: Hashable, Sendable, Codable {
  public enum Kind: String, Hashable, Sendable, Codable {
    case noRoute, missingSubset, noEndpoint, deadEndpoint, timeout, denied, circuitOpen, tlsMismatch, rateLimit, slowUpstream
    case clientGone, fault, cutOff, application, badRequest, overloaded, unknownName, other
  }

  public var kind: Kind
  public var sentence: String
  public var next: String
  /// The index in the request tree of the call that caused the failure or delay.
  public var hop: Int

  /// Returns nil if no call failed or was slow.
  public init?(of requestTree: RequestTree) {
    guard let first = requestTree.firstBadCall else { return nil }
    let trail: [Int] = requestTree.trail(from: first)
    // Describe the call that ran out of time if there is one, and otherwise the deepest call.
    let described: Int = trail.first { requestTree.hops[$0].hasRunOutOfTime } ?? trail[trail.count - 1]
    let words = HopWords(requestTree.hops[described], requestTree.hops[described].failing)
    guard let slow = trail.last, slow != described else {
      (kind, sentence, next) = words.request.hasFailed ? words.failure : words.delay
      hop = described
      return
    }
    // A deeper call has used up the time. It is the cause, and the timeout above it is the result.
    let above = words.failure
    let below = HopWords(requestTree.hops[slow], requestTree.hops[slow].request).delay
    kind = above.kind
    sentence = "\(below.sentence) As a result: \(above.sentence)"
    next = below.next
    hop = slow
  }
}

extension RequestTree {
  /// The highest call that has failed, or else the highest slow one.
  fileprivate var firstBadCall: Int? {
    hops.indices.first { hops[$0].isFault(countingRejection: hops[$0].depth == 0) }
      ?? hops.indices.first { hops[$0].request.interest == .slow }
  }

  /// The calls from a bad one down to the deepest that failed, was abandoned or took its time. `top` and `explain` blame the last.
  func trail(from top: Int) -> [Int] {
    var trail: [Int] = [top]
    var isAboutTime: Bool = false
    while let index = trail.last {
      isAboutTime = isAboutTime || !hops[index].request.hasFailed || hops[index].hasRunOutOfTime
      guard let below = isAboutTime ? slowChild(of: index) : failedChild(of: index) else { break }
      trail.append(below)
    }
    return trail
  }

  /// The call that explains an application's own error.
  private func failedChild(of index: Int) -> Int? {
    guard hops[index].failing.isAnsweredBehind else { return nil }
    let faults: [Int] = children(of: index).filter { hops[$0].isFault(countingRejection: hops[index].isPlainRejection) }
    // An application that fails cancels its other calls. So an abandoned call counts only if it took most of the time.
    return faults.last { !hops[$0].failing.has("DC") } ?? slowChild(of: index).flatMap { faults.contains($0) ? $0 : nil }
  }

  /// The call on which more than half of the time was spent.
  private func slowChild(of index: Int) -> Int? {
    let longest: Int? = children(of: index).max { hops[$0].request.duration < hops[$1].request.duration }
    return longest.flatMap { hops[$0].request.duration > hops[index].request.duration / 2 ? $0 : nil }
  }

  func children(of index: Int) -> [Int] {
    let rest = hops.indices.dropFirst(index + 1).prefix { hops[$0].depth > hops[index].depth }
    return rest.filter { hops[$0].depth == hops[index].depth + 1 }
  }
}

extension RequestTree.Hop {
  /// Whether this is an application's 404 or similar, the normal negative response of a cache or denylist.
  fileprivate var isPlainRejection: Bool {
    request.hasFailed && failing.isAnsweredBehind && failing.result.outcome == .succeeded
  }

  /// Whether a timeout or the caller has ended the call.
  fileprivate var hasRunOutOfTime: Bool { failing.has("UT", "DC") }

  /// Whether the call has failed.
  ///
  /// - Parameter countingRejection: whether a plain rejection counts as a failure, as it does if it has reached the client.
  fileprivate func isFault(countingRejection: Bool) -> Bool { isPlainRejection ? countingRejection : request.hasFailed }

  /// The record that explains the failure: the server side's if it refused the call or could not reach its application.
  var failing: PastRequest {
    // The caller's node sets these: timeout, cancellation, overflow, no route, cluster or endpoint, and injected fault.
    if let caller, caller.request.has("UT", "DC", "UO", "NR", "NC", "UH", "FI") { return caller.request }
    let failedAtServer = workload.last { $0.request.hasFailed && !$0.request.isAnsweredBehind && !$0.request.has("DC") }
    return failedAtServer?.request ?? request
  }
}

/// Describes one call. Strings such as `"DC"` are Envoy's response flags, as in access logs.
///
/// It adds to `CauseText` the policies, rules and frames that only a recorded request has.
private struct HopWords {
  typealias Words = CauseText.Words

  let hop: RequestTree.Hop
  let request: PastRequest
  /// Short display names.
  let caller: String
  let service: String
  let workload: String
  let took: String

  init(_ hop: RequestTree.Hop, _ request: PastRequest) {
    self.hop = hop
    self.request = request
    func short(_ name: String) -> String { String(name.split(separator: "/").last ?? "") }
    let serviceID = request.service.isEmpty ? hop.request.service : request.service
    service = serviceID.isEmpty ? request.host : short(serviceID)
    let onNode = hop.targetNode.isEmpty ? "" : " on \(hop.targetNode)"
    workload = hop.target.isEmpty ? service : short(hop.target) + onNode
    caller = request.source.isEmpty ? "the caller" : short(request.source)
    took = MicrosecondText.text(hop.request.duration)
  }

  private var routing: PastRequest.Routing? { request.routing ?? hop.request.routing }
  private var rule: String { routing?.rules.last { $0.isDeciding }.map { $0.origin ?? "the default route" } ?? "its route" }
  private var endpoint: String { routing?.endpoint ?? service }
  private var destinationRule: String { routing?.destinationRule.map { "DestinationRule \($0)" } ?? "a DestinationRule for it" }

  var failure: Words {
    if let interrupted { return interrupted }
    if request.has("DC", "FI") { return common.words }
    return denial ?? limit ?? route ?? otherSite ?? answer
  }

  private var common: CauseText {
    let cluster = ClusterName(routing?.cluster ?? "")
    let host = request.has("NC") ? cluster?.host ?? request.host : request.host
    var words = CauseText(
      result: request.result, workload: workload, service: service, rule: rule, destinationRule: destinationRule, host: host)
    words.caller = request.has("DC") && (request.source.isEmpty || request.side == .gateway) ? "the client" : caller
    words.node = request.side == .workload && !hop.targetNode.isEmpty ? hop.targetNode : hop.told.node
    words.subset = cluster?.subset ?? ""
    words.address = request.has("NC") ? cluster.map { "\($0.host), port \($0.port)" } ?? "" : request.application ?? endpoint
    words.detail = request.transportFailure.replacing("_", with: " ").replacing("delayed connect error: ", with: "")
    words.took = took
    words.timeLimit = routing?.timeout.map { MicrosecondText.text($0 * 1000) } ?? ""
    words.requestLine = "\(request.method) \(request.path)"
    words.obstacles = routing?.obstacles
    return words
  }

  /// Describes an aborted call. Nil if no frame shows who aborted it, or if the client simply disconnected.
  private var interrupted: Words? {
    guard let interruption = request.interruption else { return nil }
    let isEndedByNode = interruption.ownReason != nil
    if interruption.peer == .client {
      guard isEndedByNode else { return nil }
      return (
        .badRequest, "The node ended the call: \(interruption.text).",
        "Correct the client. It broke a rule or a limit of HTTP/2, perhaps with another call on the same connection."
      )
    }
    guard request.has("UC", "UR", "LR"), routing?.site == nil else { return nil }
    let sentence = "The call to \(workload) was cut off: \(interruption.text)."
    if request.isNodeLost == true {
      return (
        .cutOff, sentence, "The server is the node of \(workload). mesh-node members and top show its state and its refusals."
      )
    }
    guard isEndedByNode else {
      return (
        .cutOff, sentence,
        "Look at the log of the application. After GOAWAY, the cause may be another client's call on the same connection."
      )
    }
    let next =
      interruption.frame == nil
      ? "See why \(service) stood still, or raise the timeout of `http2KeepAlive` in \(destinationRule)."
      : "The server broke a rule or a limit of HTTP/2. If it speaks HTTP/1, correct the protocol of its port."
    return (.cutOff, sentence, next)
  }

  // MARK: Policies and limits

  private var denial: Words? {
    let details = request.details
    if details.hasPrefix("rbac_access_denied") {
      let who = request.source.isEmpty ? "a caller without an identity" : caller
      let reason = request.access?.reason ?? "an AuthorizationPolicy refuses it"
      let nearest = request.access?.nearest.first.map { "\($0.sentence). " } ?? ""
      return (
        .denied, "\(workload) does not admit \(request.method) \(request.path) from \(who): \(reason).",
        "\(nearest)If the call is meant to be, allow it in an AuthorizationPolicy: mesh-node get authorizationpolicy -A"
      )
    }
    if details.hasPrefix("login_") {
      // The details end in the policy's name in square brackets.
      let policy: Substring = details.drop { $0 != "[" }.dropFirst().dropLast()
      return details.hasPrefix("login_un")
        ? (
          .denied, "The login of SecurityPolicy \(policy) could not be carried out.",
          "mesh-node status at the gateway says why."
        )
        : (
          .denied, "The login of SecurityPolicy \(policy) has answered the request.",
          "The client has to log in, or has just done so."
        )
    }
    if details.hasPrefix("jwt_authn") {
      return (
        .denied, "The request's token was refused: \(Self.inner(details)).",
        "Ask with the token: mesh-node explain --token @FILE says which of its claims is wrong."
      )
    }
    if details.hasPrefix("ext_authz") {
      return (
        .denied, "A service that decides about requests has refused it, or could not be asked.",
        "Look at the log of that service: the AuthorizationPolicy with action CUSTOM names its provider."
      )
    }
    if details == "mutual_tls_required" {
      return (
        .tlsMismatch, "\(workload) takes only callers with mutual TLS (PeerAuthentication), and this one came in plain text.",
        "Run the caller in the mesh (mesh-node run), or set the mode PERMISSIVE for this port."
      )
    }
    return nil
  }

  private var limit: Words? {
    guard request.has("RL") else { return nil }
    return (
      .rateLimit, "\(workload.isEmpty ? service : workload) had more requests than its rate limit lets in.",
      "Ask less often, or raise the limit: mesh-node get envoyfilter -A"
    )
  }

  // MARK: The way

  private var route: Words? {
    if request.details == UnexportedService.details {
      return (
        .noRoute, "No site exports \(UnexportedService.name(of: request.host)).",
        "Apply a ServiceExport in the site that runs the service. mesh-node site list lists what this site imports."
      )
    }
    guard request.has("NR") else { return nil }
    guard let host = routing?.virtualHost else {
      return CauseText(result: CallResult(.request, cause: .noRoute), workload: workload, service: service, host: request.host)
        .words
    }
    return (
      .noRoute, "No rule for \(host) matches \(request.method) \(request.path).",
      "The rules are listed below, each with what did not fit. Correct the request or a rule, or add one without conditions."
    )
  }

  // MARK: The other end

  /// This site has no records from the other site, so it cannot tell whether the application or the mesh failed there.
  private var otherSite: Words? {
    guard let site = routing?.site, !request.has("UT") else { return nil }
    let there: String = "On site \(site), mesh-node explain \(request.id)"
    if request.has("UF"), request.tlsFault == nil {
      return (
        .deadEndpoint, "\(workload) could not be reached through the borders to site \(site).",
        "mesh-node site list shows whether that site is silent. If it is not, mesh-node services there shows the workload's state."
      )
    }
    if request.has("UC", "UR") {
      return (
        .cutOff, "The call to \(workload) in site \(site) was cut off before its answer was whole.",
        "mesh-node site list shows whether a border or the line has failed. \(there) shows what the application did."
      )
    }
    guard request.isAnsweredBehind else { return nil }
    return (
      .application,
      "Site \(site) has answered \(common.status) for \(workload): either the application, or the mesh there, as for a policy.",
      "\(there) says which."
    )
  }

  private var answer: Words {
    if request.has("UPE"), request.lacksExtendedConnect == true {
      return (
        .other, "\(workload) speaks HTTP/2 without extended CONNECT (RFC 8441), so the upgrade could not be sent to it.",
        "Enable that in the application, or serve WebSockets on a port that is declared as HTTP/1."
      )
    }
    if request.has("DPE", "IH") {
      return (
        .badRequest, "The request is not valid HTTP (\(request.details)).", "Correct the client."
      )
    }
    if request.isAnsweredBehind || ![.application, .refusedByMesh].contains(request.result.reason) { return common.words }
    return (
      .other, "The mesh has ended it with \(request.status) (\(request.details), flags \(request.flags)).",
      "mesh-node status of \(hop.told.node) may say more."
    )
  }

  var delay: Words {
    (
      .slowUpstream, "\(workload) took \(took) to answer.",
      "Look at what the application does in that time. `timeout` in its route would bound the wait."
    )
  }

  /// The text between the braces.
  private static func inner(_ details: String) -> String {
    let text = details.drop { $0 != "{" }.dropFirst().prefix { $0 != "}" }
    return text.isEmpty ? details : String(text).replacing("_", with: " ")
  }
}
