import Consensus
import MeshObjects
import Primitives
import Transport

/// A change of the configuration on its way to the holder of the configuration role.
public struct ConfigChange: Sendable {
  public enum Operation: Sendable, Hashable {
    /// Writes the objects of these sources. With `isStrict`, a warning refuses them as an error does.
    case apply([ConfigSource], isStrict: Bool)
    /// Deletes the named objects and those in the sources. With `ignoresMissing`, an absent object is no error.
    case delete([ObjectName], heldBy: [ConfigSource], ignoresMissing: Bool)
    /// Make the configuration what it was at this revision.
    case rollBack(to: UInt64)
  }

  public var operation: Operation
  public var isDryRun: Bool
  /// Namespace of objects that name none.
  public var namespace: String
  /// Refuse objects that name another namespace.
  public var isNamespaceFixed: Bool
  /// The node and user that requested the change.
  public var author: String
  /// The change is refused unless the configuration is at this revision.
  public var expectedRevision: UInt64?
  /// Identifies the change, so that it is applied once even if it is sent twice.
  public var id: TransactionID
  /// Auxiliary records that are committed in the same entry. With them, `apply` may have no sources.
  public var auxiliary: AuxiliaryChange?
  /// When a user on this node stops waiting. It is not sent, since a remote call has a deadline of its own.
  public var deadline: ContinuousClock.Instant?

  public struct ObjectName: Codable, Sendable, Hashable {
    public var kind: String
    public var namespace: String
    public var name: String
    public init(kind: String, namespace: String, name: String) {
      self.kind = kind
      self.namespace = namespace
      self.name = name
    }
  }

  public init(
    _ operation: Operation, isDryRun: Bool = false, namespace: String = "default", isNamespaceFixed: Bool = false,
    author: String, expectedRevision: UInt64? = nil, id: TransactionID = .random()
  ) {
    self.operation = operation
    self.isDryRun = isDryRun
    self.namespace = namespace
    self.isNamespaceFixed = isNamespaceFixed
    self.author = author
    self.expectedRevision = expectedRevision
    self.id = id
  }
}

extension TransactionID {
  public static func random() -> TransactionID {
    TransactionID(high: .random(in: .min ... .max), low: .random(in: .min ... .max))
  }
}

extension ConfigChange: Codable {
  /// The wire format between nodes.
  private struct WireForm: Codable {
    var sources: [ConfigSource] = []
    var deletes: [ObjectName] = []
    /// Delete what `sources` hold instead of writing it.
    var deletesSources = false
    var dryRun: Bool
    var isStrict = false
    var ignoresMissing = false
    var rollbackTo: UInt64?
    var namespace: String
    var isNamespaceFixed: Bool
    var author: String
    var expectedRevision: UInt64?
    var requestHigh: UInt64
    var requestLow: UInt64
    var auxiliary: [UInt8]?
  }

  public func encode(to encoder: any Encoder) throws {
    var form = WireForm(
      dryRun: isDryRun, namespace: namespace, isNamespaceFixed: isNamespaceFixed, author: author,
      expectedRevision: expectedRevision, requestHigh: id.high, requestLow: id.low)
    switch operation {
    case .apply(let sources, let isStrict):
      form.sources = sources
      form.isStrict = isStrict
    case .delete(let names, let sources, let ignoresMissing):
      form.deletes = names
      form.sources = sources
      form.deletesSources = !sources.isEmpty
      form.ignoresMissing = ignoresMissing
    case .rollBack(let revision): form.rollbackTo = revision
    }
    if let auxiliary {
      var writer = ByteWriter(reserving: 256)
      auxiliary.encode(to: &writer)
      form.auxiliary = writer.bytes
    }
    try form.encode(to: encoder)
  }

  public init(from decoder: any Decoder) throws {
    let form = try WireForm(from: decoder)
    let operation: Operation =
      if let revision = form.rollbackTo {
        .rollBack(to: revision)
      } else if form.deletesSources || !form.deletes.isEmpty {
        .delete(form.deletes, heldBy: form.deletesSources ? form.sources : [], ignoresMissing: form.ignoresMissing)
      } else {
        .apply(form.sources, isStrict: form.isStrict)
      }
    self.init(
      operation, isDryRun: form.dryRun, namespace: form.namespace, isNamespaceFixed: form.isNamespaceFixed,
      author: form.author, expectedRevision: form.expectedRevision,
      id: TransactionID(high: form.requestHigh, low: form.requestLow))
    if let bytes = form.auxiliary {
      var reader = ByteReader(bytes)
      auxiliary = try AuxiliaryChange(from: &reader)
    }
  }
}

/// The outcome of a change. A rejected change has no effect, and its findings say why.
public struct ConfigReply: Codable, Sendable {
  public var isAccepted: Bool
  /// The revision that holds the change; the present one when nothing changed.
  public var revision: UInt64
  public var changes: [ObjectChange]
  public var findings: [Finding]
}

extension ConfigReply: CheckedValue {
  package var isWithinLimits: Bool {
    findings.flatMap { [$0.line, $0.column] }.allSatisfy(RemoteValueLimits.position.contains)
  }
}
