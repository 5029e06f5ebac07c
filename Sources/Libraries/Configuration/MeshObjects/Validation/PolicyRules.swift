/// Istio's validation rules that concern several fields of a policy.
package enum PolicyRules {
  static let dryRun = "istio.io/dry-run"
  /// What Go reads as a truth value (`strconv.ParseBool`).
  static let truthValues: Set<String> = [
    "1", "t", "T", "true", "TRUE", "True", "0", "f", "F", "false", "FALSE", "False",
  ]

  /// Whether a policy is only tried.
  package static func isDryRun(_ meta: ObjectMeta) -> Bool {
    meta.annotations[dryRun].map { truthValues.contains($0) && ["1", "t"].contains($0.lowercased().prefix(1)) } ?? false
  }

  static func check(_ policy: AuthorizationPolicy, meta: ObjectMeta, into report: inout Report) {
    let rules = FieldPath.spec / "rules"
    if policy.action == .deny || policy.action == .custom, policy.rules.isEmpty {
      report.error(rules, "\(policy.action.rawValue) without rules has no meaning: rules are required")
    }
    if policy.action == .custom {
      if policy.provider?.isEmpty ?? true { report.error(.spec / "provider", "`provider.name` must not be empty with CUSTOM") }
    } else if policy.provider != nil {
      report.error(.spec / "provider", "`provider` must not be set with action \(policy.action.rawValue)")
    }
    if let flag = meta.annotations[dryRun] {
      let path = FieldPath.root.field("metadata") / "annotations" / dryRun
      if !truthValues.contains(flag) { report.error(path, "must be \"true\" or \"false\"") }
      if policy.action == .audit || policy.action == .custom {
        report.error(path, "dry run is supported only with ALLOW and DENY")
      }
    }
    // The Gateway of an exposed host has no TCP listener.
    let mayMeetTCP = meta.labels[Exposure.label.key] != Exposure.label.value
    for (index, rule) in policy.rules.enumerated() {
      check(rule, of: policy, mayMeetTCP: mayMeetTCP, at: rules[index], into: &report)
    }
    if !report.isStored { UnmatchableValues.check(policy, namespace: meta.namespace, into: &report) }
  }

  private static func check(
    _ rule: AuthorizationPolicy.Rule, of policy: AuthorizationPolicy, mayMeetTCP: Bool, at path: FieldPath,
    into report: inout Report
  ) {
    if policy.action == .custom {
      for (index, source) in rule.from.enumerated() {
        let late = [
          ("principals", source.principals), ("namespaces", source.namespaces), ("serviceAccounts", source.serviceAccounts),
          ("trustDomains", source.trustDomains), ("requestPrincipals", source.requestPrincipals),
        ]
        for (name, values) in late where !values.isEmpty {
          report.error(
            (path / "from")[index] / "source" / name, "not supported with action CUSTOM: it is asked before it is known")
        }
      }
      for (index, condition) in rule.when.enumerated() where Self.isKnownLate(condition.key) {
        report.error((path / "when")[index] / "key", "'\(condition.key.prefix(80))' is not supported with action CUSTOM")
      }
    }
    for (index, operation) in rule.to.enumerated() where policy.action != .audit {
      let place = (path / "to")[index] / "operation"
      checkPorts(of: operation.hosts.any, guards: policy.action != .allow, at: place / "hosts", into: &report)
      checkPorts(of: operation.hosts.none, guards: policy.action == .allow, at: place / "notHosts", into: &report)
    }
    let hasHTTP =
      rule.from.contains { !$0.requestPrincipals.isEmpty }
      || rule.to.contains { !$0.hosts.isEmpty || !$0.methods.isEmpty || !$0.paths.isEmpty }
      || rule.when.contains { $0.key.hasPrefix("request.") }
    let hasPort = rule.to.contains { !$0.ports.isEmpty } || rule.when.contains { $0.key == "destination.port" }
    if policy.action == .deny && hasHTTP && !hasPort && mayMeetTCP {
      report.warning(
        path, "configured HTTP attributes do not exist on TCP ports, where they are left out: all TCP traffic is denied",
        hint: "name the ports that the rule is for")
    }
  }

  /// Routes ignore the port in a request's host, and policies do not.
  ///
  /// - Parameter guards: a request that matches none of the hosts gets further than one that does.
  private static func checkPorts(of hosts: [String], guards: Bool, at path: FieldPath, into report: inout Report) {
    let all = Set(hosts.map { $0.lowercased() })
    if all.contains("*") || all.contains("*:*") { return }
    // Naming the ports that clients use is enough to admit them, but a client that is to be kept out can write any.
    let named = Set(
      all.filter { !guards || $0.hasSuffix(":*") }.compactMap { host in host.lastIndex(of: ":").map { host[..<$0] } })
    let bare = hosts.firstIndex { host in
      let host = host.lowercased()
      return !host.hasSuffix("*") && (host.hasSuffix("]") || !host.contains(":")) && !named.contains(host[...])
        && !all.contains(host + "*")
    }
    guard let bare, case let host = hosts[bare].prefix(80) else { return }
    report.warning(
      path[bare],
      "routes for \(host) also serve '\(host):PORT', but this rule does not match it: "
        + (guards
          ? "a client evades the rule by writing a port" : "a client that writes a port is treated like one for another host"),
      hint: "add '\(host):*' to the list")
  }

  private static func isKnownLate(_ key: String) -> Bool {
    key.hasPrefix("request.auth.")
      || ["source.namespace", "source.serviceAccount", "source.principal", "source.trustDomain"].contains(key)
  }
}

extension StoredObject {
  /// A policy that is only tried, as if it were in force.
  package var enforced: StoredObject {
    guard PolicyRules.isDryRun(object.meta) else { return self }
    var meta = object.meta
    meta.annotations[PolicyRules.dryRun] = nil
    return StoredObject(
      MeshObject(key: key, meta: meta, spec: object.spec, canonical: object.canonical), created: created)
  }
}
