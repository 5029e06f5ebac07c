import Consensus
import Inspection
import Primitives
import Problems
import Telemetry
import Traffic

extension TrafficReport {
  /// The report of a worker node without its claims about the cluster, and about calls between other namespaces.
  func confined(to grant: WorkerGrant) -> TrafficReport {
    func isOwn(_ a: String, _ b: String) -> Bool { grant.entries.contains { [a, b].contains($0.namespace.string) } }
    var report = self
    report.names = names?.map { call in call.flatMap { isOwn($0.caller.namespace, $0.called.namespace) ? $0 : nil } }
    report.refusals = refusals?.filter { isOwn($0.call.caller.namespace, $0.call.service.namespace) }
    report.breakdown =
      breakdown.flatMap { try? CallBreakdown(decoding: $0) }?
      .keeping { isOwn($0.caller.namespace, $0.called.namespace) }.encoded
    func namespace(of id: String) -> String { String(id.prefix { $0 != "/" }) }
    report.requests = requests?.filter { isOwn(namespace(of: $0.source), namespace(of: $0.service)) }
    report.stranded = stranded?.filter { isOwn(namespace(of: $0.service), "") }
    report.crashing = crashing?.filter { isOwn(namespace(of: $0), "") }
    report.events = nil
    // A worker node may not use these codes, or it could hide other nodes' problems as consequences of its own.
    report.codedProblems = codedProblems?.map { problem in
      var problem = problem
      if [.notAMember, .noQuorum, .nodeRefused, .nodeLagging, .nodeUnreachable, .networkFailing].contains(problem.code) {
        problem.code = .other
      }
      return problem
    }
    return report
  }
}
