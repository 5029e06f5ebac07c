import Admin
import Networking
import Primitives
import Synchronization
import Telemetry

/// Counts the actions that this node denies for lack of permission, and writes them to the audit log.
final class DenialLog: Sendable {
  private let audit: AuditLog?
  private let state = Mutex(DenialBudgets())

  init(_ audit: AuditLog?) { self.audit = audit }

  var report: DeniedAction.Report { { [self] in note($0) } }

  /// The denials since the start, by kind of requester.
  var counts: [(asker: String, count: UInt64)] {
    state.withLock { state in DenialBudgets.kinds.indices.map { (DenialBudgets.kinds[$0], state.counts[$0]) } }
  }

  private func note(_ denied: DeniedAction) {
    switch state.withLock({ $0.take(denied.asker, at: EventLoop.monotonicNow()) }) {
    case .write:
      audit?.note(refusal: "denied") { line in
        line.add("action", Array(denied.act.utf8.prefix(LogLimits.deniedActBytesMax)))
        line.add("missing_right", denied.right)
        line.add(denied.asker)
        if let process = denied.process { line.add("pid", process) }
      }
    case .firstLeftOut:
      Task {
        try? await Task.sleep(for: LogLimits.denialsLeftOutInterval)
        tellLeftOut()
      }
    case .leftOut: break
    }
  }

  func tellLeftOut() {
    for (asker, count) in state.withLock({ $0.takeLeftOut() }) {
      audit?.note(refusal: "left-out") { line in
        line.add("denied_acts", count)
        if let asker { line.add(asker) }
      }
    }
  }
}

/// Each requester has its own logging budget, so that one's flood cannot hide another's attempt.
struct DenialBudgets {
  enum Verdict { case write, firstLeftOut, leftOut }
  static let kinds = ["user", "kubernetes_user", "node"]

  private(set) var counts: [UInt64] = [0, 0, 0]
  /// Requesters beyond the limit share the budget stored under the nil key.
  private var budgets: [DeniedAction.Asker?: AuditBudget] = [:]
  private var hasLeftOut = false

  mutating func take(_ asker: DeniedAction.Asker, at now: Instant) -> Verdict {
    switch asker {
    case .user: counts[0] += 1
    case .kubernetesUser: counts[1] += 1
    case .node: counts[2] += 1
    }
    let hasOwnBudget = budgets[asker] != nil || budgets.count < LogLimits.deniedAskersMax
    let key: DeniedAction.Asker? = hasOwnBudget ? asker : nil
    if budgets[key, default: AuditBudget(burst: LogLimits.denialsBurst)].admits(at: now, perSecond: LogLimits.denialsPerSecond)
    {
      return .write
    }
    defer { hasLeftOut = true }
    return hasLeftOut ? .leftOut : .firstLeftOut
  }

  mutating func takeLeftOut() -> [(DeniedAction.Asker?, UInt64)] {
    hasLeftOut = false
    return Array(budgets.keys).compactMap { key in
      let count = budgets[key]?.takeLeftOut() ?? 0
      return count > 0 ? (key, count) : nil
    }
  }
}
