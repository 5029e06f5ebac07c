import AdminProtocol
import Primitives

/// The resources of one type that a stream has asked for, and those that it has been sent.
struct Subscription {
  struct Update {
    var changed: [Resource] = []
    var removed: [String] = []
  }

  let type: ResourceType
  private var isWildcard = false
  private var isFirstRequest = true
  private var names: Set<String> = []
  /// The resource names that the next response must cover.
  private var unanswered: Set<String> = []
  /// The resources that the client has, by name.
  private(set) var held: [String: Resource] = [:]
  /// Rejected versions of resources that fail closed: they are taken away until there is another version.
  private var withheld: [String: String] = [:]
  /// The response that is neither acknowledged nor rejected yet.
  private var outstanding: (nonce: String, revision: UInt64, changed: [Resource])?
  private var rejection: (reason: String, names: Set<String>)?
  private var acceptedRevision: UInt64?
  /// The client is waiting for a response, even if nothing has changed.
  private var owesResponse = true
  /// Whether the current resources may differ from those that the client has (`held`).
  var isStale = true

  init(_ type: ResourceType) { self.type = type }

  var isAwaitingReply: Bool { outstanding != nil }
  var isSettled: Bool { !isStale && outstanding == nil }
  var isWithinLimits: Bool { max(names.count, held.count) <= XDSLimits.namesMax }

  // MARK: Requests

  /// Takes the request's ACK or NACK, and then its names: all of them (state of the world), or the changes (delta).
  mutating func receive(_ request: DiscoveryRequest) {
    if let sent = outstanding, sent.nonce == request.nonce {
      outstanding = nil
      if let reason = request.error { reject(sent.changed, reason) } else { accept(sent.changed, sent.revision) }
    }
    switch request.names {
    case .all(let list):
      // An empty list is a wildcard subscription only if the client has never named a resource.
      let hasNamedNothing: Bool = isFirstRequest || (isWildcard && names.isEmpty)
      if list.isEmpty, hasNamedNothing {
        isWildcard = type.isListedInFull
      } else {
        let wanted = Set(list)
        let current = isWildcard ? names.union(["*"]) : names
        if wanted != current { change(adding: wanted.subtracting(current), dropping: current.subtracting(wanted)) }
      }
      // A first request with a version comes from a client that has reconnected, and has these resources in unknown versions.
      if isFirstRequest, request.hasVersion { for name in names { held[name] = Resource(reported: name, version: "") } }
    case .changes(let subscribe, let unsubscribe, let clientVersions):
      if isFirstRequest, subscribe.isEmpty { isWildcard = type.isListedInFull }
      change(adding: Set(subscribe), dropping: Set(unsubscribe))
      if isFirstRequest { for (name, version) in clientVersions { held[name] = Resource(reported: name, version: version) } }
    }
    isFirstRequest = false
    // Clients do not reply to responses of a type that they no longer watch.
    if !isWildcard, names.isEmpty {
      outstanding = nil
      owesResponse = false
      held = [:]
    }
  }

  private mutating func change(adding added: Set<String>, dropping dropped: Set<String>) {
    if dropped.contains("*") { isWildcard = false }
    if added.contains("*") { isWildcard = type.isListedInFull }
    for name in dropped {
      names.remove(name)
      unanswered.remove(name)
      held[name] = nil
    }
    for name in added where name != "*" && name.utf8.count <= XDSLimits.nameBytesMax {
      names.insert(name)
      unanswered.insert(name)
      held[name] = nil
    }
    if !added.isEmpty {
      owesResponse = true
      isStale = true
    }
  }

  private mutating func accept(_ resources: [Resource], _ revision: UInt64) {
    acceptedRevision = revision
    // The rejection ends when the client accepts a new version of a rejected resource.
    // A fail-closed replacement does not count.
    if let rejected = rejection?.names, resources.contains(where: { rejected.contains($0.name) && withheld[$0.name] == nil }) {
      rejection = nil
    }
  }

  /// Blames the resources that the client's message names, or else all of the response, and withholds those that fail closed.
  private mutating func reject(_ resources: [Resource], _ reason: String) {
    let named = resources.filter { reason.contains($0.name) }
    let culprits = named.isEmpty ? resources : named
    let earlier: Set<String> = rejection?.names.filter { held[$0] != nil || withheld[$0] != nil } ?? []
    rejection = (String(reason.prefix(XDSLimits.textMax)), earlier.union(culprits.map(\.name)))
    for resource in culprits {
      if case .keepOlder = resource.onRejection { continue }
      withheld[resource.name] = resource.version
      isStale = true
    }
  }

  // MARK: Responses

  /// Has the resource sent again, though it may be unchanged.
  mutating func resend(_ name: String) {
    if held.removeValue(forKey: name) != nil { isStale = true }
  }

  /// The next response, if one is due. Until the client ACKs or NACKs the last one, it gets only what it requests.
  ///
  /// - Parameter mayRemove: if false, the client keeps resources that no longer exist, and the subscription remains stale.
  mutating func update(from source: some ResourceSource, nonce: String, isDelta: Bool, mayRemove: Bool) -> Update? {
    guard isStale, outstanding == nil || owesResponse else { return nil }
    let wanted = wanted(from: source)
    var update = Update()
    for resource in wanted {
      let old = held[resource.name]
      let hasChanged: Bool = old?.version != resource.version
      if hasChanged { update.changed.append(resource) }
      // A resource that the client only reported has no body here, and is replaced even if its version is current.
      if hasChanged || old?.body == nil { held[resource.name] = resource }
    }
    let gone = held.count == wanted.count ? [] : Set(held.keys).subtracting(wanted.map(\.name)).sorted()
    isStale = !mayRemove && !gone.isEmpty
    if mayRemove {
      for name in gone { held[name] = nil }
      if isDelta || type.isListedInFull { update.removed = gone }
    }
    // A delta client learns that a name does not exist by seeing it among the removed ones.
    if isDelta { update.removed += unanswered.filter { held[$0] == nil }.subtracting(gone).sorted() }
    guard owesResponse || !update.changed.isEmpty || !update.removed.isEmpty else { return nil }
    // Share the storage of identical names among all clients.
    for name in unanswered { if let shared = held[name]?.name { names.update(with: shared) } }
    owesResponse = false
    unanswered = []
    outstanding = (nonce, source.revision, update.changed)
    return update
  }

  /// The resources that the client should have now, with rejected ones replaced or left out. It also stops withholding
  /// resources whose version has changed.
  private mutating func wanted(from source: some ResourceSource) -> [Resource] {
    var found = isWildcard ? source.all(type) : []
    let further = isWildcard && !names.isEmpty ? names.subtracting(found.map(\.name)) : names
    found += further.compactMap { source.resource(type, named: $0) ?? substitute(for: $0) }
    if withheld.isEmpty { return found }
    let rejected = withheld.filter { name, version in found.contains { $0.name == name && $0.version == version } }
    withheld = rejected
    return found.compactMap { resource in
      if rejected[resource.name] == nil { return resource }
      if case .replace(let other) = resource.onRejection { return other }
      return nil
    }
  }

  /// A cluster being removed keeps its endpoints. An unknown one gets an empty list at once, or clients would wait 15 s.
  private func substitute(for name: String) -> Resource? {
    guard type == .endpoints else { return nil }
    return held[name] ?? Resource(name, V3.ClusterLoadAssignment { $0.clusterName = name })
  }

  /// Shares another subscription's tables if they are equal, so that similar clients store only one copy.
  mutating func shareStorage(with other: Subscription) {
    if names == other.names { names = other.names }
    if held.count == other.held.count, held.allSatisfy({ other.held[$0.key] === $0.value }) { held = other.held }
  }

  var status: XDSClientStatus.Resources {
    let isRejected = rejection?.names.contains { held[$0] != nil || withheld[$0] != nil } ?? false
    let state: XDSClientStatus.State = if isRejected { .rejected } else if isSettled { .synced } else { .stale }
    return XDSClientStatus.Resources(
      type: type.rawValue, count: held.count, state: state,
      revision: acceptedRevision, error: isRejected ? rejection?.reason : nil)
  }
}
