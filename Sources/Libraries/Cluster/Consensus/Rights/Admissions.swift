import Primitives

/// The part of `Rights` that decides which class a newcomer gets, and under which name.
public struct Admissions: Hashable, Sendable {
  /// Names in each list. The oldest forgotten name becomes free for both classes, long after its last link and certificate have ended.
  public static let namesMax = 4_096

  /// Of the tokens that are proved by signatures.
  public internal(set) var terms: [JoinTokenID: TokenTerms] = [:]
  /// The public half of a key that is derived from the key of the Secrets: by it a worker node knows control nodes that joined while it
  /// was away. Empty until the first worker token.
  public internal(set) var controlKey: [UInt8] = []
  /// Names that cluster files list. No worker node gets one.
  public internal(set) var listed: [NodeName] = []
  /// Oldest first. A name keeps its class: those of worker nodes stay in `Rights.workers`, with an empty grant.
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
    try list(max: Admissions.namesMax) { r throws(ByteError) in try r.nodeName() }
  }
}

extension Rights {
  /// Whether nodes and tokens are proved by signatures alone: the cluster is hardened, or worker nodes may read its log.
  public var demandsSignatures: Bool { isHardened || !admissions.controlKey.isEmpty }
}

extension ControlState {
  /// Tokens whose key stands in the log, so that whoever reads it can join.
  public var unsignedTokens: [JoinToken] { tokens.filter { rights.admissions.terms[$0.id] == nil } }

  /// Why that token does not give a new node that name; nil when it does.
  public func refusal(of name: NodeName, joiningBy token: JoinTokenID) -> Outcome.Reason? {
    let terms = rights.admissions.terms[token]
    guard terms?.node ?? name == name else { return .tokenForAnotherName }
    return refusal(of: name, asWorker: terms?.grant != nil)
  }

  /// Why a new node of that class cannot have that name; nil when it can.
  public func refusal(of name: NodeName, asWorker: Bool) -> Outcome.Reason? {
    if rights.isWorker(name) { return asWorker ? nil : .nameOfWorker }
    let isOfControlNode =
      nodes[name] != nil || postures[name] != nil || configuration.contains(name) || !roles.roles(heldBy: name).isEmpty
      || rights.admissions.listed.contains(name) || rights.admissions.forgotten.contains(name)
    return asWorker && isOfControlNode ? .nameOfControlNode : nil
  }

  /// Whether a node of that name was forgotten, and the join secret does not bring it back.
  public func needsToken(_ name: NodeName) -> Bool {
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

  /// Used tokens go, too: their keys still prove the nodes that they let in.
  mutating func revokeUnsignedTokens() {
    let terms = rights.admissions.terms
    if rights.demandsSignatures { tokens.removeAll { terms[$0.id] == nil } }
  }

  /// A cluster that uses no rights remembers nothing, and so keeps the format of earlier versions.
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
