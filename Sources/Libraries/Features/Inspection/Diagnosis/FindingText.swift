import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// Describes a finding and its counts for the user, wording the cause as `explain` does.
struct FindingText {
  let finding: CallFinding
  /// The service's display name.
  let name: String
  let hasEjected: Bool

  private var values: String { MeshHealth.list(finding.place?.values.sorted() ?? []) }
  private var isPlural: Bool { finding.place.map { $0.dimension == .replica && $0.values.count > 1 } ?? false }
  private var retried: UInt64 { finding.rows.filter { $0.result.kind == .retriedAttempt }.tally(finding.periods).requests }
  private var unit: String {
    if finding.result.kind == .handshake { return "TLS handshakes" }
    return finding.isOpaque ? "connections" : "requests"
  }

  private var subject: String {
    switch finding.place?.dimension {
    case .replica: values.hasPrefix(name) ? values : "\(values) of \(name)"
    case .version: "\(name) \(values)"
    case .node: "\(name) on \(values)"
    default: name
    }
  }

  /// `40 of 40 requests from web`
  private var calls: String {
    let counted = "\(finding.tally.failedText) \(retried > 0 ? "attempts" : unit)"
    if finding.result.kind == .handshake {
      return "\(counted) at \(MeshHealth.list(Set(finding.badRows.map(\.source.route)).sorted()))"
    }
    return switch finding.place?.dimension {
    case .route: "\(counted) on the route of \(values)"
    case .path: "\(counted) to \(values)"
    case .caller, .callersNode, .link: "\(counted) from \(values)"
    default: counted
    }
  }

  /// The clause that compares the faulty scope with the rest, such as `, the other four none`.
  private var comparison: String {
    guard let place = finding.place else { return finding.usual.map { ", usually \($0.failedText)" } ?? "" }
    let others = finding.elsewhere
    guard place.dimension == .replica else {
      return ", and \(others.failures == 0 ? "none" : "\(others.failures)") of the other \(others.requests)"
    }
    let numberWords = ["one", "two", "three", "four", "five", "six", "seven", "eight", "nine"]
    let count = numberWords.dropFirst(place.otherCount - 1).first ?? "\(place.otherCount)"
    return ", the other \(count) \(others.failures == 0 ? "none" : others.failedText)"
  }

  /// Nil unless a circuit breaker is open because the requests that it lets through hang.
  private var hanging: String? {
    guard finding.result.reason == .overflow else { return nil }
    let answered = finding.rows.filter { $0.result.answer == .success }.tally(CallBreakdown.Row.latest).requests
    let isStuck = finding.rows.contains { [.timeout, .callerLeft].contains($0.result.reason) }
    return answered == 0 && isStuck ? "it answers none of the requests that reach it, so its circuit breaker is open" : nil
  }

  private var cause: CauseText {
    let result = finding.result
    let source = finding.badRows.first { $0.result == result }?.source
    var words = CauseText(result: result, workload: isPlural ? "each" : "it", service: name, host: name)
    let alike: [PastRequest] = finding.trails.map(\.hops[0].request).filter { $0.result.reason == result.reason }
    if let routing = alike.lazy.compactMap(\.routing).first {
      words.subset = ClusterName(routing.cluster)?.subset ?? ""
      words.obstacles = routing.obstacles
    }
    if hasEjected { words.obstacles = ["outlier detection has ejected them"] }
    if let route = source?.route, !route.isEmpty { words.rule = route }
    // Name the destination node for a response without response flags, which came from there.
    let nodes = finding.badRows.map { result.flags.isEmpty && result.status != 0 ? $0.source.toNode : $0.source.fromNode }
    if !nodes.contains("") { words.node = MeshHealth.list(Set(nodes).sorted()) }
    return words
  }

  /// - Parameter since: `, since revision 13`, or empty.
  func sentence(since: String) -> String {
    guard finding.symptom.isSlowness, finding.result.kind != .connectionEnded else {
      let verb = if finding.hasPaused { "failed" } else if isPlural { "fail" } else { "fails" }
      let pause = finding.hasPaused ? ", but none in the last seconds" : ""
      return "\(subject) \(verb) \(calls)\(comparison)\(since)\(pause): \(hanging ?? Self.clause(cause.sentence))\(retries)"
    }
    let time = Self.time(finding.milliseconds ?? 0)
    let seen = finding.result.isWaiting ? "have had no response for \(time)" : "take longer than usual, most over \(time)"
    // Most connections of a pool are idle, so their total would only make the waiting ones look rare.
    let counted = finding.result.isOpaque && finding.result.isWaiting ? "\(finding.tally.failures) connections" : calls
    let held = finding.result.cause == .heldByNode ? ": \(Self.clause(cause.sentence))" : ""
    let compared = finding.place == nil ? "" : comparison
    return "\(subject) \(isPlural ? "are" : "is") slow: \(counted) \(seen)\(compared)\(since)\(held)"
  }

  /// Says where the followed requests end, if they all end at one replica that the sentence does not name yet.
  var ends: String {
    let last: [RequestTree.Hop] = finding.trails.compactMap(\.hops.last)
    guard let end = last.first, !end.replica.isEmpty, last.count >= HealthRules.failuresMin,
      last.allSatisfy({ $0.target == end.target && $0.targetNode == end.targetNode })
    else { return "" }
    if end.serviceID == finding.service.id {
      // Within the service itself, the requests may have met at one replica by chance: one in `replicas` for each of them.
      let replicas: Int = Set(finding.rows.map { FaultScope.Dimension.replica.value(of: $0.source) }).subtracting([""]).count
      let evidence: Double = Double(last.count) * Tally.logarithm(Double(max(1, replicas)))
      guard evidence >= Tally.weakEvidence else { return "" }
    } else if !last.allSatisfy(\.request.hasFailed) {
      // A slow dependency without a finding is as slow as it always was.
      return ""
    }
    return
      "; the \(last.count) that were followed all end at \(end.replica)\(end.targetNode.isEmpty ? "" : " on \(end.targetNode)")"
  }

  private var retries: String {
    guard retried > 0 else { return "" }
    let attempts = finding.tally.requests
    guard finding.place == nil else { return "; retries hide \(finding.tally.failures - finding.noticed) of these failures" }
    let rest = finding.noticed == 0 ? "none" : "\(finding.noticed)"
    return "; retries turn \(attempts - retried) \(unit) into \(attempts) attempts, and \(rest) of the \(unit) fail"
  }

  /// A remedy where the cause is known, and otherwise the way to learn more.
  var remedy: String {
    if finding.hasPaused { return "unless it has restarted or failed over, read its log" }
    if finding.place?.dimension == .replica, finding.hasSubstitutes, finding.isOwnFault, finding.impact != .unproven,
      let source = finding.badRows.first?.source,
      source.workload != nil
    {
      let command = "mesh-node workload withdraw \(source.called.namespace)/\(source.replica)"
      return "take it out of service with outlierDetection, or on \(source.toNode): \(command)"
    }
    let isKnown = finding.symptom.isSlowness ? finding.result.cause == .heldByNode : hanging == nil && cause.isKnown
    if isKnown { return Self.clause(cause.next) }
    let service = finding.service
    let shortName = service.namespace == "default" ? service.name : service.id
    let operand = service.kind == .service ? shortName : ""
    // Nodes keep failed requests for `explain`. Any other calls have to be watched with `tap`.
    let isKept = !finding.symptom.isSlowness && !finding.isOpaque && finding.noticed > 0 && finding.result.answer != .redirect
    let command = if isKept { "explain --latest" } else if operand.isEmpty { "tap" } else { "tap --service" }
    return "to see such calls: mesh-node \(command)\(operand.isEmpty ? "" : " \(operand)")"
  }

  /// Turns a sentence into a clause of another. A name such as VirtualService keeps its capital.
  private static func clause(_ sentence: String) -> String {
    let text = sentence.hasSuffix(".") ? sentence.dropLast() : sentence[...]
    return text.prefix { $0 != " " }.count(where: \.isUppercase) == 1
      ? text.prefix(1).lowercased() + text.dropFirst() : String(text)
  }

  private static func time(_ milliseconds: Double) -> String {
    milliseconds >= 1000 ? "\(milliseconds / 1000) s".replacing(".0 ", with: " ") : "\(Int(milliseconds)) ms"
  }
}
