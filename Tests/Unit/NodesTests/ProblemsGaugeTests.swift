import Problems
import Testing

@testable import Admin
@testable import AdminProtocol
@testable import Nodes

@Suite struct ProblemsGaugeTests {
  @Test func `the node that reports a problem of the cluster is not blamed for it`() {
    var gauge = ProblemsGauge()
    gauge.add(Problem(.diskFull, "full"), of: "n1")
    gauge.add(Problem(.siteLink, "silent", scope: .cluster), of: "n1")
    #expect(gauge.series.map(\.0) == [["disk_full", "error", "", "n1"], ["site_link", "warning", "", ""]])
  }

  @Test func `series and labels are bounded, and every problem is counted`() {
    var gauge = ProblemsGauge()
    let nodes = (1...9).reversed().map { "n\($0)" }
    for index in 0..<1000 {
      gauge.add(ProblemInfo(level: "error", since: "", message: "", service: "a/s\(index)", code: "no_endpoint", nodes: nodes))
    }
    #expect(gauge.series.count == ProblemsGauge.namedMax + 1)
    #expect(gauge.series.map(\.1).reduce(0, +) == 1000)
    #expect(gauge.series.first?.0 == ["no_endpoint", "error", "a/s0", "n1,n2,n3,n4,other"])
  }
}
