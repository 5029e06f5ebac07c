import SnapshotModel

extension InboundPolicies {
  /// Re-evaluates the policies to explain a past decision. Nil without policies, or if the result differs because an attribute
  /// that they read is gone.
  public func account(
    of call: InboundCall<some RequestView>, at place: String, isDenied: Bool
  ) -> Explanation.Access? {
    let policies = access.requests
    if policies.isEmpty { return nil }
    var account = Explanation.Access(place: place, isAllowed: true, reason: "no policy denies it")
    account.decide(by: policies, on: call)
    return account.isAllowed != isDenied ? account : nil
  }
}
