extension ServiceDirectory {
  /// Why a DestinationRule holds for no service; nil if it holds for one.
  func problem(ofRuleFor host: String, in namespace: String, exportTo: [String]) -> UnresolvedReference? {
    guard discovered.contains(namespace), service(ruledBy: host, in: namespace, exportTo: exportTo) == nil else { return nil }
    var problem: UnresolvedReference =
      services(concernedBy: host).isEmpty || !mayDescribe(host, to: namespace)
      ? .unknown(host: host, at: .spec / "host") : .hidden(host: host, from: "the namespace \(namespace)", at: .spec / "host")
    problem = undiscovered(host: host, toldTo: namespace, at: problem.path) ?? problem
    problem.code = .unknownRuleHost
    return problem
  }
}
