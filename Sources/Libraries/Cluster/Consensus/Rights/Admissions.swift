import Primitives

/// The part of `Rights` that decides a joining node's class (control or worker) and which names it may use.
public struct Admissions: Hashable, Sendable {
  /// The most names per list. The oldest removed name then becomes reusable by any node, long after its certificates expired.
  public static let namesMax = 4_096

  /// The keys and restrictions of each signed join token.
  public internal(set) var terms: [JoinTokenID: TokenTerms] = [:]
  /// A public key derived from the Secrets' encryption key. Worker nodes use it to authenticate control nodes that joined while
  /// they were offline. Empty until the first worker token, or until an upgrade sets it.
  public internal(set) var controlKey: [UInt8] = []
  /// The node names that are listed in cluster files. Worker nodes may not use them.
  public internal(set) var listed: [NodeName] = []
  /// Removed nodes, oldest first. Former workers stay in `Rights.workers`, so their names cannot become control nodes.
  public internal(set) var forgotten: [NodeName] = []

  func encode(to writer: inout ByteWriter) {
    writer.count(terms.count)
    for (id, terms) in terms.sorted(by: { $0.key < $1.key }) {
      writer.uint64(id.number)
      terms.encode(to: &writer)
    }
    writer.lengthPrefixed(controlKey)
    writer.names(listed)
    writer.names(forgotten)
  }
}

extension Admissions {
  init(from reader: inout ByteReader) throws(ByteError) {
    self.init()
    for _ in 0..<(try reader.count(max: ControlLimits.tokensMax)) {
      let id = JoinTokenID(try reader.uint64())
      terms[id] = try TokenTerms(from: &reader)
    }
    controlKey = Array(try reader.lengthPrefixed(max: TokenTerms.keyBytesMax))
    listed = try reader.names()
    forgotten = try reader.names()
  }
}

extension ByteWriter {
  mutating func names(_ names: [NodeName]) {
    count(names.count)
    for name in names { string(name.string) }
  }
}

extension ByteReader {
  mutating func names() throws(ByteError) -> [NodeName] {
    try list(max: Admissions.namesMax) { r throws(ByteError) in try r.dnsLabel() }
  }
}

extension Rights {
  /// Whether the log refuses unsigned tokens, and remembers forgotten nodes. An upgraded cluster gets there by its control key.
  public var demandsSignatures: Bool { isHardened || !admissions.controlKey.isEmpty }
}

extension ControlState {
  /// Tokens whose shared key is stored in the Raft log, so that anyone who reads the log could join with them.
  public var unsignedTokens: [JoinToken] { tokens.filter { rights.admissions.terms[$0.id] == nil } }

  /// Returns the reason why a node may not join under this name with this token, or nil if it may.
  public func refusal(of name: NodeName, joiningBy token: JoinTokenID) -> Outcome.Reason? {
    let terms = rights.admissions.terms[token]
    if let intended = terms?.node, intended != name { return .tokenForAnotherName }
    return refusal(of: name, asWorker: terms?.grant != nil)
  }

  /// Returns the reason why a new control or worker node may not use this name, or nil if it may.
  public func refusal(of name: NodeName, asWorker: Bool) -> Outcome.Reason? {
    if rights.isWorker(name) { return asWorker ? nil : .nameOfWorker }
    let isOfControlNode =
      nodes[name] != nil || desiredStates[name] != nil || configuration.contains(name) || !roles.roles(heldBy: name).isEmpty
      || rights.admissions.listed.contains(name) || rights.admissions.forgotten.contains(name)
    return asWorker && isOfControlNode ? .nameOfControlNode : nil
  }

  /// Whether this node was removed, and needs a join token rather than the join secret to rejoin.
  public func isForgotten(_ name: NodeName) -> Bool {
    rights.admissions.forgotten.contains(name) && trust.anchors(of: name).isEmpty
  }

  /// Whether the leader should put the control key into the log, or keep it current there. The first key revokes all unsigned
  /// tokens, so an upgraded cluster waits until those have expired.
  public func wantsControlKey(at milliseconds: UInt64) -> Bool {
    guard rights.admissions.controlKey.isEmpty else { return true }
    return !rights.demandsSignatures && unsignedTokens.allSatisfy { $0.expiresAt <= milliseconds }
  }

  /// The forgotten nodes that the log itself refuses. Stored logs were applied by this rule, and must give the same state again.
  func needsToken(_ name: NodeName) -> Bool {
    (rights.isHardened || rights.isWorker(name)) && rights.admissions.forgotten.contains(name)
  }

  mutating func createToken(_ token: JoinToken, _ terms: TokenTerms) -> Outcome {
    guard !terms.publicKey.isEmpty, terms.grant == nil || !rights.admissions.controlKey.isEmpty else {
      return .invalid(.malformedKey)
    }
    let outcome = createToken(token)
    if case .applied = outcome { rights.admissions.terms[token.id] = terms }
    return outcome
  }

  mutating func expectWorkers(controlKey: [UInt8], listed: [NodeName]) {
    if !controlKey.isEmpty { rights.admissions.controlKey = controlKey }
    for name in listed where !rights.admissions.listed.contains(name) { rights.admissions.listed.append(name) }
    rights.admissions.listed = rights.admissions.listed.suffix(Admissions.namesMax)
  }

  /// Revokes the unsigned tokens once the cluster demands signatures. That includes used tokens, because their keys still
  /// authenticate the nodes that they admitted.
  mutating func revokeUnsignedTokens() {
    let terms = rights.admissions.terms
    if rights.demandsSignatures { tokens.removeAll { terms[$0.id] == nil } }
  }

  /// Records a removed node's name, if the cluster demands signatures.
  mutating func rememberForgotten(_ name: NodeName) {
    guard rights.demandsSignatures else { return }
    if rights.isWorker(name) { rights.workers[name] = WorkerGrant([]) }
    rights.admissions.forgotten.removeAll { $0 == name }
    rights.admissions.forgotten.append(name)
    guard rights.admissions.forgotten.count > Admissions.namesMax else { return }
    let oldest = rights.admissions.forgotten.removeFirst()
    rights.workers[oldest] = nil
  }
}
