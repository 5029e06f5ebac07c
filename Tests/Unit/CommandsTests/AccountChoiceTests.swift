import AdminProtocol
import Testing

@testable import Commands

@Suite struct AccountChoiceTests {
  @Test func `the account is the name of the service`() throws {
    #expect(try AccountChoice.account(of: "web", in: "shop", given: AccountFacts()) == "web")
  }

  @Test(arguments: [nil, AccountFacts(isOfGroup: true)])
  func `an older node and a WorkloadGroup keep their own`(facts: AccountFacts?) throws {
    #expect(try AccountChoice.account(of: "web", in: "shop", given: facts) == nil)
  }

  @Test func `a rule that names default makes the command ask`() throws {
    let facts = AccountFacts(ruleOnDefault: "the grant of node w1")
    let error = #expect(throws: UsageError.self) { try AccountChoice.account(of: "web", in: "shop", given: facts) }
    #expect(error?.message.hasPrefix("the grant of node w1 names the account shop/default") == true)
    #expect(try AccountChoice.account(of: "default", in: "shop", given: facts) == "default")
  }
}
