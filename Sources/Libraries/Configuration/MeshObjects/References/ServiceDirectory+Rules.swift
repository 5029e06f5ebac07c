extension ServiceDirectory {
  /// Whether a service that the mesh itself calls exists. Its host name may omit the domain suffix.
  func has(called host: String) -> Bool {
    ["", ".\(domain)", ".svc.\(domain)"].contains { !services(named: host + $0).isEmpty }
  }

  /// Explains why a DestinationRule applies to no service; nil if it applies to at least one.
  func problem(ofRuleFor host: String, in namespace: String, exportTo: [String]) -> UnresolvedReference? {
    guard discovered.contains(namespace), service(ruledBy: host, in: namespace, exportTo: exportTo) == nil else { return nil }
    var problem: UnresolvedReference =
      services(concernedBy: host).isEmpty || !mayDescribe(host, to: namespace)
      ? .unknown(host: host, at: .spec / "host") : .hidden(host: host, from: "the namespace \(namespace)", at: .spec / "host")
    problem = undiscovered(host: host, toldTo: namespace, at: problem.path) ?? problem
    problem.code = Code.unknownRuleHost
    return problem
  }
}
