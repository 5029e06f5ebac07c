import FeatureSupport
import Problems

/// The logs that lose lines.
struct LogProblems: NodeComponent {
  let audit: AuditLog?

  func problems() async -> [Problem] {
    let others = LogOutput.all.filter { $0 !== audit?.output }.compactMap(\.trouble).prefix(LogLimits.troubledLogsNamedMax)
    let ofAudit = await audit?.trouble
    return others.map { Problem(.logOutput, $0) } + (ofAudit.map { [Problem(.auditLog, $0)] } ?? [])
  }
}
