import Membership
import Testing

@testable import Cluster

/// The way from one authority to another.
@Suite struct AuthorityRuleTests {
  @Test func `an operator's authority signs once every node trusts it`() {
    let (new, old) = (AuthorityUse(trusted: 7), AuthorityUse())
    #expect(AuthorityRule.maySign(7, [new, new]))
    #expect(!AuthorityRule.maySign(7, [new, old]))
    #expect(!AuthorityRule.maySign(7, []))
  }

  @Test func `what was trusted before goes when no certificate needs it`() {
    let (changed, renewing) = (AuthorityUse(trusted: 7, certified: 7), AuthorityUse(trusted: 7, certified: .max))
    #expect(AuthorityRule.isAlone(7, [changed, changed]) && !AuthorityRule.isAlone(7, [changed, renewing]))
    #expect(!AuthorityRule.isAlone(0, [changed, AuthorityUse()]))
    #expect(AuthorityRule.isAlone(0, [AuthorityUse()]))
  }
}
