import Testing

@testable import MeshActors
@testable import Networking

/// When certificates are renewed.
@Suite struct RenewalScheduleTests {
  private static func bundle(_ signers: [TestSigner], version: UInt64) throws -> TrustBundle {
    try TrustBundle(trustDomain: "cluster.local", authorities: signers.map(\.certificate), version: version)
  }

  @Test func `a certificate is renewed around half of its life, and one that is missing at once`() throws {
    let signer = try TestSigner()
    let trust = try Self.bundle([signer], version: 1)
    let chain = try signer.workload("spiffe://cluster.local/ns/shop/sa/api")
    var schedule = RenewalSchedule(seed: 1)
    let isMissingDue = schedule.isDue("api", [], trust: trust, epoch: 1, at: TestSigner.now)
    #expect(isMissingDue)
    let due = (0...36).map { $0 * 100 }.filter {
      schedule.isDue("api", chain, trust: trust, epoch: 1, at: TestSigner.now + $0)
    }
    let first = try #require(due.first)
    #expect((1200...2400).contains(first) && due == Array(stride(from: first, through: 3600, by: 100)))
  }

  @Test func `a certificate that is not valid yet is renewed at once`() throws {
    let signer = try TestSigner()
    let trust = try Self.bundle([signer], version: 1)
    let chain = try signer.workload("spiffe://cluster.local/ns/shop/sa/api")
    var schedule = RenewalSchedule(seed: 1)
    let isDue = [0, -26 * 3_600].map { schedule.isDue("api", chain, trust: trust, epoch: 1, at: TestSigner.now + $0) }
    #expect(isDue == [false, true])
  }

  @Test func `a clock that is ahead of the issuer's does not renew without end`() throws {
    let signer = try TestSigner()
    let trust = try Self.bundle([signer], version: 1)
    let chain = try signer.workload("spiffe://cluster.local/ns/shop/sa/api")
    var schedule = RenewalSchedule(seed: 1)
    schedule.renewed("api", epoch: 1, at: TestSigner.now + 3_000)
    let isDue = [3_001, 3_299, 3_301].map { schedule.isDue("api", chain, trust: trust, epoch: 1, at: TestSigner.now + $0) }
    #expect(isDue == [false, false, true])
  }

  @Test func `a certificate of an authority that is trusted no more is renewed at once`() throws {
    let (old, new) = (try TestSigner(), try TestSigner())
    let chain = try old.workload("spiffe://cluster.local/ns/shop/sa/api")
    var schedule = RenewalSchedule(seed: 1)
    let (before, after) = (try Self.bundle([old, new], version: 1), try Self.bundle([new], version: 2))
    let isDue = [before, after].map { schedule.isDue("api", chain, trust: $0, epoch: 1, at: TestSigner.now) }
    #expect(isDue == [false, true])
  }

  @Test func `a certificate of an authority that is about to be forgotten is renewed before`() throws {
    let signer = try TestSigner()
    let chain = try signer.workload("spiffe://cluster.local/ns/shop/sa/api")
    let trust = try Self.bundle([signer], version: 1)
    var schedule = RenewalSchedule(seed: 1)
    let isDue = [Set(), [signer.certificate.subject]].map { (leaving: Set<String>) in
      schedule.leavingAuthorities = leaving
      return schedule.isDue("api", chain, trust: trust, epoch: 1, at: TestSigner.now)
    }
    #expect(isDue == [false, true])
  }

  @Test func `a certificate without a mark is asked for again once under each authority`() throws {
    let signer = try TestSigner()
    let chain = try signer.workload("spiffe://cluster.local/ns/shop/sa/api", isMarked: false)
    let trust = try Self.bundle([signer], version: 1)
    var schedule = RenewalSchedule(seed: 1)
    let isDue = [1, 1, 2].map { (epoch: UInt64) in
      defer { schedule.renewed("api", epoch: epoch) }
      return schedule.isDue("api", chain, trust: trust, epoch: epoch, at: TestSigner.now)
    }
    #expect(isDue == [true, false, true])
  }
}
