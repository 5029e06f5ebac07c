import SnapshotModel

extension InboundPolicies {
  /// What the authorization policies say to a request that has been decided on; nil where there are none, and where they would not
  /// have decided like that: something that they asked for is gone.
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
