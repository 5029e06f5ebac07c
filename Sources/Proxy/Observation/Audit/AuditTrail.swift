import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import Telemetry
import Traffic

/// A worker's lines for the audit log.
struct AuditTrail {
  fileprivate var denied = AuditBudget(burst: ProxyLimits.deniedAtOnce)
  fileprivate var asked = AuditBudget(burst: ProxyLimits.auditedAtOnce)
  fileprivate var lines: [UInt8] = []
  /// A line will say how many were left out.
  fileprivate var isBehind = false

  /// They leave together at the end of a turn.
  mutating func takeLines() -> [UInt8] {
    defer { lines.removeAll(keepingCapacity: true) }
    return lines
  }
}

extension Worker {
  /// The line for a decision that a policy wants to have written, or that refuses a call; nil where there is no audit log, and for what
  /// is too much of them.
  func auditLine(
    _ denial: AccessDenial?, _ auditRule: Authorizer.Origin?, of call: InboundCall<InboundRequest>,
    at place: DecisionTrace.Place
  ) -> [UInt8]? {
    guard state.options.auditLog != nil, denial != nil || auditRule != nil else { return nil }
    let isAdmitted =
      auditRule == nil
      ? audit.denied.admits(at: loop.now, perSecond: share(of: ProxyLimits.deniedPerSecond))
      : audit.asked.admits(at: loop.now, perSecond: share(of: ProxyLimits.auditedPerSecond))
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

  /// Writes down what ends a connection that was admitted before.
  func audit(_ refusal: Admission.Refusal, at place: DecisionTrace.Place, _ call: () -> InboundCall<InboundRequest>) {
    guard let denial = refusal.denial, let line = auditLine(denial, nil, of: call(), at: place) else { return }
    write(auditLine: line)
  }

  /// Writes down what an authorizer outside the proxy refuses.
  func audit(
    _ verdict: AuthorizerVerdict, ofAuthorizer number: Int, about subject: PendingCheck.Subject, at place: PendingCheck.Place
  ) {
    guard state.options.auditLog != nil, case .refused = verdict else { return }
    let request = subject.head.map { InboundRequest($0) }
    let call: InboundCall<InboundRequest>
    let policies: InboundPolicies?
    let own: DecisionTrace.Place
    switch place {
    case .workload(let target, let known):
      call = self.call(request, from: subject.caller, subject.source, to: target, of: known, in: subject.state)
      (policies, own) = (known.policies(at: target), DecisionTrace.Place(target, in: known))
    case .gateway(let index, let known):
      guard let caller = subject.caller else { return }
      call = known.gatewayCall(request, from: caller, serverName: subject.serverName)
      let all = known.gatewayPolicies[index]
      policies =
        subject.head.flatMap { head in
          all?.policies(for: head, on: nil, at: known.snapshot.gateways[index], isHTTPS: caller.isTLS)
        } ?? all
      own = DecisionTrace.Place(gateway: index, in: known)
    case .leaving(let departure):
      call = departure.call(request, from: subject.caller, self)
      (policies, own) = (departure.policies, departure.place)
    // No policy has asked.
    case .route: return
    }
    guard let denial = policies?.denial(byAuthorizer: number, of: call), let line = auditLine(denial, nil, of: call, at: own)
    else { return }
    write(auditLine: line)
  }

  private func share(of rate: Int) -> Int { max(1, rate / workerCount) }

  func write(auditLine: [UInt8]) {
    audit.lines += auditLine
    askForTurnEnd()
  }

  private func tellLater() {
    guard !audit.isBehind else { return }
    audit.isBehind = true
    loop.schedule(after: .seconds(1)) { [self] in tellLeftOut() }
  }

  private func tellLeftOut() {
    audit.isBehind = false
    let (denied, audited) = (audit.denied.takeLeftOut(), audit.asked.takeLeftOut())
    var line = AuditLine(
      "left-out", on: state.snapshot.settings.localNode.string, atMilliseconds: wallClockMilliseconds())
    if denied > 0 { line.add("denied", denied) }
    if audited > 0 { line.add("audited", audited) }
    write(auditLine: line.written)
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

  /// Without the query, where secrets may stand.
  fileprivate mutating func add(_ head: RequestHead) {
    add("method", head.headers.copy(head.methodName))
    add("authority", head.headers.copy(head.authority))
    add("path", head.headers.copy(head.path))
    if let id = head.headers.value(.requestID) { add("request_id", head.headers.copy(id)) }
  }
}
