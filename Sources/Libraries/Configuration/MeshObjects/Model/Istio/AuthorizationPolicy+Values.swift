extension AuthorizationPolicy {
  /// One list of values in a rule, whether it stands in a field or in a condition.
  struct ValueList {
    enum Attribute: Hashable {
      case principal, requestPrincipal, namespace, serviceAccount, trustDomain, host, serverName, port, method, path
      /// The path with its query.
      case target
      /// A header or a claim.
      case text
    }

    let attribute: Attribute
    let values: [String]
    /// Whether the list is negated, such as `notPaths`.
    let isNegated: Bool
    let path: FieldPath
  }

  /// Whether the list names calls to refuse or to check, so that a value which never matches lets them pass.
  func keepsOut(by list: ValueList) -> Bool { action != .audit && list.isNegated == (action == .allow) }

  /// All lists that have values, except those of addresses.
  var valueLists: [ValueList] {
    var lists: [ValueList] = []
    func add(_ attribute: ValueList.Attribute, _ values: Values, _ place: FieldPath, _ name: String) {
      if !values.any.isEmpty {
        lists.append(ValueList(attribute: attribute, values: values.any, isNegated: false, path: place / name))
      }
      if !values.none.isEmpty {
        let negated: String = "not\(name.prefix(1).uppercased())\(name.dropFirst())"
        lists.append(ValueList(attribute: attribute, values: values.none, isNegated: true, path: place / negated))
      }
    }
    for (number, rule) in rules.enumerated() {
      let path: FieldPath = (FieldPath.spec / "rules")[number]
      for (index, source) in rule.from.enumerated() {
        let place: FieldPath = (path / "from")[index] / "source"
        add(.principal, source.principals, place, "principals")
        add(.requestPrincipal, source.requestPrincipals, place, "requestPrincipals")
        add(.namespace, source.namespaces, place, "namespaces")
        add(.serviceAccount, source.serviceAccounts, place, "serviceAccounts")
        add(.trustDomain, source.trustDomains, place, "trustDomains")
      }
      for (index, operation) in rule.to.enumerated() {
        let place: FieldPath = (path / "to")[index] / "operation"
        add(.host, operation.hosts, place, "hosts")
        add(.port, operation.ports, place, "ports")
        add(.method, operation.methods, place, "methods")
        add(.path, operation.paths, place, "paths")
      }
      for (index, condition) in rule.when.enumerated() {
        if let attribute = condition.attribute { add(attribute, condition.values, (path / "when")[index], "values") }
      }
    }
    return lists
  }
}

extension AuthorizationPolicy.Condition {
  fileprivate var attribute: AuthorizationPolicy.ValueList.Attribute? {
    switch key.lowercased() {
    case "source.principal": .principal
    case "source.namespace": .namespace
    case "source.serviceaccount": .serviceAccount
    case "source.trustdomain": .trustDomain
    case "request.auth.principal": .requestPrincipal
    case "destination.port": .port
    case "connection.sni": .serverName
    case "request.headers[host]", "request.headers[:authority]": .host
    case "request.headers[:method]": .method
    case "request.headers[:path]": .target
    default: isOfRequests ? .text : nil
    }
  }

  fileprivate var isOfRequests: Bool { key.hasPrefix("request.") }
}

// How a CUSTOM policy's rule applies to opaque TCP connections, which an HTTP authorizer cannot check.
extension AuthorizationPolicy.Rule {
  /// Whether the rule targets all traffic of some callers or ports, exceptions aside, rather than specific requests.
  package var coversConnections: Bool {
    func isWide(_ values: AuthorizationPolicy.Values) -> Bool {
      values.any.isEmpty || values.any.contains { $0 == "*" || $0 == "/*" || $0 == "/{**}" }
    }
    return when.allSatisfy { !$0.isOfRequests || $0.values.any.isEmpty }
      && (to.isEmpty || to.contains { isWide($0.hosts) && isWide($0.methods) && isWide($0.paths) })
  }

  /// Whether the rule lists its ports and has no HTTP-only conditions.
  package var isForWholePorts: Bool {
    guard !when.contains(where: \.isOfRequests), to.allSatisfy({ $0.hosts.isEmpty && $0.methods.isEmpty && $0.paths.isEmpty })
    else { return false }
    if when.contains(where: { $0.attribute == .port && !$0.values.any.isEmpty }) { return true }
    return !to.isEmpty && to.allSatisfy { !$0.ports.any.isEmpty }
  }

  func selects(port: UInt16) -> Bool {
    func holds(_ values: AuthorizationPolicy.Values) -> Bool {
      (values.any.isEmpty || values.any.contains { UInt16($0) == port }) && !values.none.contains { UInt16($0) == port }
    }
    return (to.isEmpty || to.contains { holds($0.ports) }) && when.allSatisfy { $0.attribute != .port || holds($0.values) }
  }
}

extension PolicyTarget {
  /// Whether the policy has a selector or `targetRefs`, rather than applying to a whole namespace or the mesh.
  package var isChosen: Bool { matchLabels?.isEmpty == false || !references.isEmpty }
}
