import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// A worker's lines for the audit log.
final class AuditTrail {
  private unowned let worker: Worker
  private var deniedBudget = AuditBudget(burst: ProxyLimits.deniedAtOnce)
  private var auditedBudget = AuditBudget(burst: ProxyLimits.auditedAtOnce)
  private var lines: [UInt8] = []
  /// Whether lines were dropped; a later line reports how many.
  private var isBehind = false

  init(of worker: Worker) { self.worker = worker }

  /// Writes the lines of one event loop iteration to the log as a batch.
  func flush() {
    guard !lines.isEmpty else { return }
    worker.state.options.auditLog?(lines)
    lines.removeAll(keepingCapacity: true)
  }

  /// The line for a denial, or for a decision that an AUDIT policy matches; nil without an audit log, and beyond its rate.
  func line(
    _ denial: AccessDenial?, _ auditRule: Authorizer.Origin?, of call: InboundCall<InboundRequest>,
    at place: DecisionTrace.Place
  ) -> [UInt8]? {
    guard worker.state.options.auditLog != nil, denial != nil || auditRule != nil else { return nil }
    let isAdmitted =
      auditRule == nil
      ? deniedBudget.admits(at: worker.loop.now, perSecond: share(of: ProxyLimits.deniedPerSecond))
      : auditedBudget.admits(at: worker.loop.now, perSecond: share(of: ProxyLimits.auditedPerSecond))
    guard isAdmitted else {
      tellLater()
      return nil
    }
    var line = AuditLine(
      call.request == nil ? "connection" : "request", on: place.state.snapshot.settings.localNode.string,
      atMilliseconds: wallClockMilliseconds())
    line.add("decision", denial == nil ? "allowed" : "denied")
    if let denial { line.add("action", denial.action.rawValue) }
    line.add(denial?.rule, as: "policy")
    line.add(auditRule, as: "audit_policy")
    line.add(call.facts)
    line.add(place)
    if let request = call.request { line.add(request.head) }
    return line.written
  }

  func write(_ denial: AccessDenial, of call: InboundCall<InboundRequest>, at place: DecisionTrace.Place) {
    if let line = line(denial, nil, of: call, at: place) { write(line) }
  }

  func write(_ line: [UInt8]) {
    lines += line
    worker.askForTurnEnd()
  }

  private func share(of rate: Int) -> Int { max(1, rate / worker.group.count) }

  private func tellLater() {
    guard !isBehind else { return }
    isBehind = true
    worker.loop.schedule(after: .seconds(1)) { [worker] in worker.audit.tellLeftOut() }
  }

  private func tellLeftOut() {
    isBehind = false
    let denied = deniedBudget.takeLeftOut()
    let audited = auditedBudget.takeLeftOut()
    var line = AuditLine(
      "left-out", on: worker.state.snapshot.settings.localNode.string, atMilliseconds: wallClockMilliseconds())
    if denied > 0 { line.add("denied", denied) }
    if audited > 0 { line.add("audited", audited) }
    write(line.written)
  }
}

extension AuditLine {
  fileprivate mutating func add(_ rule: Authorizer.Origin?, as name: String) {
    guard let rule else { return }
    add(name, "\(rule.namespace)/\(rule.policy)")
    add(name == "policy" ? "rule" : "audit_rule", rule.rule)
  }

  fileprivate mutating func add(_ facts: PolicyAttributes) {
    add("source_principal", facts.peer?.principal ?? [])
    add("source_address", IPAddress(bytes: facts.sourceAddress)?.description ?? "")
    if facts.remoteAddress != facts.sourceAddress {
      add("remote_address", IPAddress(bytes: facts.remoteAddress)?.description ?? "")
    }
    add("request_principal", facts.claims?.principal ?? [])
  }

  fileprivate mutating func add(_ place: DecisionTrace.Place) {
    if let service = place.service, place.state.snapshot.services.indices.contains(service) {
      add("destination_service", place.state.snapshot.services[service].host)
    } else {
      add("destination_workload", place.facts?.name ?? "")
      add("destination_namespace", place.facts?.namespace ?? "")
    }
    add("destination_port", place.port)
  }

  /// Adds the request's details, without the query string, which may contain secrets.
  fileprivate mutating func add(_ head: RequestHead) {
    add("method", head.headers.copy(head.methodName))
    add("authority", head.headers.copy(head.authority))
    add("path", head.headers.copy(head.path))
    if let id = head.headers.value(.requestID) { add("request_id", head.headers.copy(id)) }
  }
}
