import AdminProtocol
import Capture
import Inspection
import Primitives
import SnapshotModel

/// The application that `allow` writes a policy for.
struct AllowTarget {
  let namespace: String
  /// Nil for the whole namespace.
  let label: (key: String, value: String)?
  /// Empty for an application that does not run.
  let workloads: [WorkloadFacts]
  /// The ports on which the workloads are called through services.
  let ports: Set<UInt16>

  var name: String { label?.value ?? "namespace \(namespace)" }
  var policyName: String { CallerPolicy.name(for: label?.value) }

  /// - Parameter text: `db`, `shop/db`, or `AllowRequest.everywhere`.
  init(_ text: String, in defaultNamespace: String, _ snapshot: MeshSnapshot) throws(AdminFailure) {
    if text == AllowRequest.everywhere {
      namespace = defaultNamespace
      label = nil
      ports = []
      workloads = snapshot.workloads.ofThisSite.filter {
        $0.namespace == defaultNamespace && !$0.isGateway && $0.service != nil
      }
      guard workloads.isEmpty else { return }
      throw AdminFailure(code: .notFound, message: "no service runs in namespace \(defaultNamespace); name another with -n")
    }
    let parts = text.split(separator: "/", maxSplits: 1).map(String.init)
    let (namespace, name) = parts.count == 2 ? (parts[0], parts[1]) : (defaultNamespace, text)
    let found = snapshot.workloads(named: name, in: namespace)
    guard let first = found.first else {
      if snapshot.hasName(name, in: namespace) || !AttachedUnit.accounts(of: name, in: namespace).isEmpty {
        self.namespace = namespace
        label = ("app", name)
        workloads = []
        ports = []
        return
      }
      throw AdminFailure(
        code: .notFound,
        message: "no workload of '\(name)' runs in namespace \(namespace)"
          + (snapshot.suggestion(for: name) ?? "; mesh-node services lists those that do"))
    }
    let key = PolicyAdvisor.selectingLabels.first { key in
      first.labels[key] != nil && found.allSatisfy { $0.labels[key] == first.labels[key] }
    }
    guard let key, let value = first.labels[key] else {
      throw AdminFailure.invalid("the workloads of '\(name)' share no label 'app' to select them by: name each application")
    }
    let selected = snapshot.workloads.ofThisSite.filter { $0.namespace == namespace && $0.labels[key] == value }
    self.namespace = namespace
    label = (key, value)
    workloads = selected
    ports = Set(
      snapshot.endpoints { $0.namespace == namespace && [name, value].contains($0.name) }.map(\.port))
  }
}

/// Finds the identities of the callers that `allow` names.
struct AllowedCallers {
  let snapshot: MeshSnapshot
  let namespace: String
  let trustDomain: String

  private static let namesShown: Int = 8

  /// A caller's SPIFFE ids, each with the applications that were named; none if the account itself was named.
  typealias Identities = [String: Set<String>]

  /// - Parameter others: returns the identities of callers that do not run now, such as timers. It is called only if no workload has the name.
  func identities(of text: String, others: () async -> Set<String>) async throws(AdminFailure) -> Identities {
    let parts = text.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
    let namedNamespace = parts.count == 2 ? parts[0] : namespace
    var running = parts.count > 2 ? [] : snapshot.workloads(named: parts.last ?? "", in: namedNamespace)
    if running.isEmpty, parts.count == 1 {
      let accounts = AttachedUnit.accounts(of: text, in: namespace)
      if !accounts.isEmpty { return Self.each(accounts.map { "spiffe://\(trustDomain)/ns/\(namespace)/sa/\($0)" }, of: [text]) }
      let seen = await others().filter { $0.hasSuffix("/ns/\(namespace)/sa/\(text)") }
      if !seen.isEmpty { return Self.each(Array(seen), of: []) }
      // Gateways run in a separate namespace, which users tend to forget.
      running = snapshot.workloads.ofThisSite.filter { $0.namespace == "istio-system" && $0.isNamed(text) }
    }
    if !running.isEmpty {
      return Dictionary(grouping: running, by: \.principal).mapValues { workloads -> Set<String> in
        let isAccount: Bool = parts.count == 2 && workloads.first?.serviceAccount == parts[1]
        return isAccount ? [] : Set(workloads.map(\.canonicalService))
      }
    }
    guard parts.count == 1 else { return ["\(try ExplainCaller.identity(written: text, trustDomain))": []] }
    throw AdminFailure(
      code: .notFound,
      message: "no workload of '\(text)' runs in namespace \(namespace), and none has called"
        + (snapshot.suggestion(for: text) ?? "; name its service account instead: \(namespace)/\(text)"))
  }

  private static func each(_ identities: [String], of applications: Set<String>) -> Identities {
    Dictionary(identities.map { ($0, applications) }) { first, _ in first }
  }

  /// A policy sees only accounts, so it would admit whoever shares that of a named application. Any attachment of an earlier
  /// release may have `default`, also one that is stopped on another host.
  func refuseUnlisted(sharing identities: Identities) throws(AdminFailure) {
    for (identity, named) in identities.sorted(by: { $0.key < $1.key }) where !named.isEmpty {
      guard let (namespace, account) = (try? SPIFFEID(parsing: identity))?.workload else { continue }
      let others: [String] = applications(of: account, in: namespace).subtracting(named).sorted()
      guard !others.isEmpty || account == AccountFacts.unnamed else { continue }
      let names: String = named.sorted().listed(atMost: Self.namesShown)
      let admitted: String = others.isEmpty ? "every other workload with it" : others.listed(atMost: Self.namesShown)
      throw AdminFailure.invalid(
        "the account of \(names) is \(namespace)/\(account), so the policy would also admit \(admitted); "
          + "\(SharedAccount.hint); or, to admit them all, name the caller \(namespace)/\(account)")
    }
  }

  /// Those that run anywhere, and this host's stopped units. A command of `exec` only borrows an account.
  private func applications(of account: String, in namespace: String) -> Set<String> {
    let running: [WorkloadFacts] = snapshot.workloads.ofThisSite.filter {
      $0.namespace == namespace && $0.serviceAccount == account
    }
    let stopped: [OptionsFile] = AttachedUnit.all.map(\.optionsFile).filter { file in
      file.service?.namespace == namespace && file.serviceAccount == account && !running.contains { $0.name == file.workload }
    }
    return Set(running.map(\.canonicalService) + stopped.compactMap { $0.service?.name })
      .subtracting([WorkloadFacts.commandService])
  }
}

extension AttachedUnit {
  /// The service accounts of this host's units that are attached as that service, whether they run or not.
  fileprivate static func accounts(of name: String, in namespace: String) -> Set<String> {
    Set(all.map(\.optionsFile).filter { $0.service.map { $0 == (namespace, name) } == true }.map(\.serviceAccount))
  }
}

extension WorkloadFacts {
  fileprivate func isNamed(_ text: String) -> Bool { [name, app, canonicalService].contains(text) }
}

extension MeshSnapshot {
  /// Finds workloads by their own name, their application's name, or else the name of their service.
  fileprivate func workloads(named name: String, in namespace: String) -> [WorkloadFacts] {
    let named = workloads.ofThisSite.filter { $0.namespace == namespace && !name.isEmpty && $0.isNamed(name) }
    guard named.isEmpty else { return named }
    return endpoints { $0.namespace == namespace && $0.name == name }.compactMap(\.workload).map { workloads[$0] }.filter {
      $0.site == nil
    }
  }

  fileprivate func hasName(_ name: String, in namespace: String) -> Bool {
    services.contains { $0.namespace == namespace && $0.name == name }
  }

  fileprivate func endpoints(of isWanted: (Service) -> Bool) -> [Endpoint] {
    let hosts = services.filter(isWanted).map { "|\($0.host)" }
    // Match by name, because accessing a cluster would compile it.
    return clusters.indices.filter { hosts.contains(where: clusters.name($0).hasSuffix) }.flatMap {
      clusters.peek($0).endpoints
    }
  }

  fileprivate func suggestion(for name: String) -> String? {
    Spelling.nearest(to: name, among: workloads.map(\.canonicalService).filter { $0 != name }).map { "; did you mean '\($0)'?" }
  }
}
