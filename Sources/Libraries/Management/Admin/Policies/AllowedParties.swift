import AdminProtocol
import Capture
import Consensus
import Inspection
import MeshObjects
import Primitives
import SnapshotModel

/// The application or ServiceEntry that `allow` writes a policy for.
struct AllowTarget {
  enum Selection: Equatable {
    case namespace
    case label(key: String, value: String)
    case serviceEntry(String)
  }

  let namespace: String
  let selection: Selection
  /// Empty for a ServiceEntry, and for an application that does not run.
  private(set) var workloads: [WorkloadFacts] = []
  /// The ports on which the workloads are called through services.
  private(set) var ports: Set<UInt16> = []

  /// The label's value or the ServiceEntry's name; nil for the whole namespace.
  var application: String? {
    switch selection {
    case .namespace: nil
    case .label(_, let name), .serviceEntry(let name): name
    }
  }
  var isServiceEntry: Bool { if case .serviceEntry = selection { true } else { false } }
  var name: String { application ?? "namespace \(namespace)" }
  var policyName: String { CallerPolicy.name(for: application) }

  /// - Parameter text: `db`, `shop/db`, `partner.example`, or `AllowRequest.everywhere`.
  init(_ text: String, in defaultNamespace: String, _ snapshot: MeshSnapshot, _ control: ControlState) throws(AdminFailure) {
    if text == AllowRequest.everywhere {
      namespace = defaultNamespace
      selection = .namespace
      workloads = snapshot.workloads.ofThisSite.filter {
        $0.namespace == defaultNamespace && !$0.isGateway && $0.service != nil
      }
      guard workloads.isEmpty else { return }
      throw AdminFailure(code: .notFound, message: "no service runs in namespace \(defaultNamespace); name another with -n")
    }
    let parts = text.split(separator: "/", maxSplits: 1).map(String.init)
    let (namespace, name) = parts.count == 2 ? (parts[0], parts[1]) : (defaultNamespace, text)
    self.namespace = namespace
    let found = snapshot.workloads(named: name, in: namespace)
    guard let first = found.first else {
      selection = try Self.selection(withoutWorkloads: name, in: namespace, snapshot, control)
      return
    }
    let key = PolicyAdvisor.selectingLabels.first { key in
      first.labels[key] != nil && found.allSatisfy { $0.labels[key] == first.labels[key] }
    }
    guard let key, let value = first.labels[key] else {
      throw AdminFailure.invalid("the workloads of '\(name)' share no label 'app' to select them by: name each application")
    }
    selection = .label(key: key, value: value)
    workloads = snapshot.workloads.ofThisSite.filter { $0.namespace == namespace && $0.labels[key] == value }
    ports = Set(
      snapshot.endpoints { $0.namespace == namespace && [name, value].contains($0.name) }.map(\.port))
  }

  /// A name without workloads is not always that of a stopped application, and a policy for its label would then guard nothing.
  private static func selection(
    withoutWorkloads name: String, in namespace: String, _ snapshot: MeshSnapshot, _ control: ControlState
  )
    throws(AdminFailure) -> Selection
  {
    let stored: [MeshObject] = control.objects.compactMap { key, record in
      let isWanted: Bool =
        key.kind == ObjectKind.serviceEntry.rawValue || (key.kind == ObjectKind.service.rawValue && key.name == name)
      return key.namespace == namespace && isWanted ? try? MeshObject.decode(canonical: record.bytes) : nil
    }
    var entries: [String: [String]] = [:]
    for object in stored {
      if case .service(let service) = object.spec, let selection = try selection(of: service, object.key, snapshot) {
        return selection
      }
      if case .serviceEntry(let entry) = object.spec { entries[object.key.name] = entry.hosts.map { $0.lowercased() } }
    }
    let defining: [String] = entries.filter { $0.value.contains(name.lowercased()) }.keys.sorted()
    if let entry = defining.first {
      // A policy holds for all host names of its entry, and for no other entry.
      guard defining.count == 1, entries[entry]?.count == 1 || entry == name else {
        throw AdminFailure.invalid(
          "a policy holds for a whole ServiceEntry, and none stands for just \(name); "
            + "name the ServiceEntry instead: \(defining.joined(separator: ", "))")
      }
      return .serviceEntry(entry)
    }
    if snapshot.hasName(name, in: namespace) || !AttachedUnit.accounts(of: name, in: namespace).isEmpty {
      return .label(key: "app", value: name)
    }
    if entries[name] != nil { return .serviceEntry(name) }
    throw AdminFailure(
      code: .notFound,
      message: "no workload of '\(name)' runs in namespace \(namespace)"
        + (snapshot.suggestion(for: name) ?? "; mesh-node services lists those that do"))
  }

  /// The label by which a Service selects its workloads; nil if they register under its name.
  private static func selection(of service: KubernetesService, _ key: ObjectKey, _ snapshot: MeshSnapshot) throws(AdminFailure)
    -> Selection?
  {
    for label in PolicyAdvisor.selectingLabels {
      if let value = service.selector[label] { return .label(key: label, value: value) }
    }
    let hasOtherServers: Bool =
      service.externalName != nil
      || snapshot.endpoints { $0.namespace == key.namespace && $0.name == key.name }.contains { $0.workload == nil }
    guard hasOtherServers || !service.selector.isEmpty else { return nil }
    throw AdminFailure.invalid(
      "the \(key) has no running workload, and selects none by the label 'app'; start one, or write an AuthorizationPolicy with targetRefs"
    )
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
    services.contains { $0.namespace == namespace && $0.name == name && $0.origin != .serviceEntry }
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
