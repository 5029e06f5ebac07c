import Primitives
import Testing

@testable import Cluster

/// Whose clock is wrong is decided by most of the nodes, not by the one that judges.
struct ClockSkewTests {
  private func astray(_ leads: [String: Int64], _ live: [String]) throws -> [String] {
    let names = try Dictionary(uniqueKeysWithValues: leads.map { (try NodeName($0.key), $0.value) })
    return ClockSkew.skewed(leads: names, among: try live.map { try NodeName($0) }).map(\.string).sorted()
  }

  @Test func `a node that differs from the others is astray, and so is the judge`() throws {
    let three = ["n1", "n2", "n3"]
    #expect(try astray([:], three) == [])
    #expect(try astray(["n2": 3600], three) == ["n2"])
    #expect(try astray(["n2": -3600], three) == ["n2"])
    #expect(try astray(["n2": 3600, "n3": 3601], three) == ["n1"])
    #expect(try astray(["n2": ClusterLimits.clockErrorSeconds], three) == [])
    #expect(try astray(["n2": .max, "n3": .min], three) == ["n2", "n3"])
  }

  @Test func `of two clocks the one that is behind issues certificates that are good at once`() throws {
    #expect(try astray(["n2": 3600], ["n1", "n2"]) == ["n2"])
    #expect(try astray(["n2": -3600], ["n1", "n2"]) == ["n1"])
  }

  @Test func `a clock keeps calls from working once it refuses new certificates, or those that are not due yet`() {
    let faults = [0, 120, 121, -3_600, -43_201, .min].map { ClockSkew.fault(lead: $0, certificateLife: 86_400) != nil }
    #expect(faults == [false, false, true, false, true, true])
  }

  @Test func `who is gone has no say`() throws {
    #expect(try astray(["n2": 3600, "n3": 3600], ["n1"]) == [])
  }
}
