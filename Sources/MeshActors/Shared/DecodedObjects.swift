import Cluster
import Consensus
import MeshObjects
import Primitives

/// A cache of the Raft log's decoded objects. An object is decoded again only after it is rewritten.
public struct DecodedObjects: Sendable {
  /// The difference from the state that was decoded before.
  public enum Change: Sendable {
    case everything([StoredObject])
    case some(gone: [ObjectKey], put: [StoredObject])
  }

  private var decoded: [RecordKey: (version: LogIndex, object: StoredObject)] = [:]
  /// Why objects of the state have no effect: this version cannot read them, or does not act on their kind.
  private(set) var reasons: [RecordKey: String] = [:]
  package private(set) var revision: LogIndex?
  /// Whether Secrets could be decrypted when they were decoded.
  private var hadKey = false
  private var borrowed: [RecordKey: FetchedSecret]?

  /// Objects of the state that are meant to restrict access and do not.
  var openGuards: [OpenGuard] {
    let found = reasons.compactMap { key, reason in openGuard(key, reason).map { (key: key, open: $0) } }
    return found.sorted { $0.key < $1.key }.map(\.open)
  }

  private func openGuard(_ key: RecordKey, _ reason: String) -> OpenGuard? {
    guard let object = decoded[key]?.object.object else {
      return Self.guardKinds.contains(key.kind) ? OpenGuard(key, "it is not enforced, as it cannot be read: \(reason)") : nil
    }
    guard let first = object.unenforcedGuards.first,
      !object.isOfAnotherController(among: { decoded[RecordKey($0)]?.object.object })
    else { return nil }
    return OpenGuard(key, first.description)
  }

  private static let guardKinds = [
    ObjectKind.authorizationPolicy, .requestAuthentication, .peerAuthentication, .securityPolicy,
  ].map(\.rawValue)

  public init() {}

  /// All decoded objects, in no particular order.
  package var all: [StoredObject] { decoded.values.map(\.object) }

  /// The state's objects in the order of their keys.
  ///
  /// - Parameter secrets: opens the values of Secrets.
  public mutating func objects(of control: ControlState, secrets: SecretSeal) -> [StoredObject] {
    if !isCurrent(control, secrets: secrets) { _ = change(to: control, secrets: secrets) }
    return decoded.keys.sorted().compactMap { decoded[$0]?.object }
  }

  /// The objects of some kinds, oldest first.
  mutating func objects(_ kinds: Set<ObjectKind>, of control: ControlState, secrets: SecretSeal) -> [StoredObject] {
    if !isCurrent(control, secrets: secrets) { _ = change(to: control, secrets: secrets) }
    return decoded.values.map(\.object).filter { kinds.contains($0.key.kind) }.sorted {
      ($0.created, $0.key) < ($1.created, $1.key)
    }
  }

  func isFarBehind(_ control: ControlState) -> Bool {
    let changed = revision.flatMap { Self.keysChanged(since: $0, control) }?.count ?? control.objects.count
    return changed > ConfigurationLimits.decodedAloneMax
  }

  func isCurrent(_ control: ControlState, secrets: SecretSeal) -> Bool {
    revision == control.revision && hadKey == secrets.isShared && borrowed == secrets.borrowed
  }

  /// Decodes a state and returns what is new in it. If its history names the changed objects, only those are read.
  ///
  /// - Parameter other: another cache. An object that it has at the same version is copied instead of decoded again.
  public mutating func change(to control: ControlState, secrets: SecretSeal, reusing other: DecodedObjects? = nil) -> Change {
    defer { revision = control.revision }
    let opensSecretsDifferently = hadKey != secrets.isShared || (borrowed == nil) != (secrets.borrowed == nil)
    if opensSecretsDifferently { self = DecodedObjects() }
    hadKey = secrets.isShared
    let reopened = take(secrets.borrowed)
    if let revision, let keys = Self.keysChanged(since: revision, control) {
      var gone: [ObjectKey] = []
      var put: [StoredObject] = []
      for key in keys.union(reopened).sorted() {
        let old = decoded.removeValue(forKey: key)?.object.key
        reasons[key] = nil
        if let stored = control.objects[key], let object = decode(key, stored, secrets, other) {
          put.append(object)
        } else if let old {
          gone.append(old)
        }
      }
      return .some(gone: gone, put: put)
    }
    // The history does not tell what has changed, so go through all objects, and reuse those whose version is the same.
    let known = decoded
    let knownReasons = reasons
    decoded = [:]
    reasons = [:]
    let objects = control.sortedObjects.compactMap { key, stored -> StoredObject? in
      guard let same = known[key], same.version == stored.version, !reopened.contains(key) else {
        return decode(key, stored, secrets, other)
      }
      decoded[key] = same
      reasons[key] = knownReasons[key]
      return same.object
    }
    return .everything(objects)
  }

  /// Returns the Secrets whose values, fetched from a control node, were added, changed or removed.
  private mutating func take(_ new: [RecordKey: FetchedSecret]?) -> Set<RecordKey> {
    guard let old = exchange(&borrowed, with: new), let new, old != new else { return [] }
    return Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }
  }

  private mutating func decode(
    _ key: RecordKey, _ stored: ObjectRecord, _ secrets: SecretSeal, _ other: DecodedObjects?
  ) -> StoredObject? {
    // Skip legacy records, which up to 0.3.0 made nodes without login support deny all requests.
    if key.kind == "OlderNodeGuard" { return nil }
    if let other, other.hadKey == hadKey, let same = other.decoded[key], same.version == stored.version {
      decoded[key] = same
      reasons[key] = other.reasons[key]
      return same.object
    }
    do throws(CanonicalError) {
      let object = StoredObject(try MeshObject(key, stored, openedBy: secrets), created: stored.created.number)
      decoded[key] = (stored.version, object)
      reasons[key] = object.object.notEnforced ?? object.object.unenforcedGuards.first?.description
      return object
    } catch {
      reasons[key] = error.reason
      return nil
    }
  }

  /// Keys of all changes after a revision; nil when the history does not say.
  static func keysChanged(since revision: LogIndex, _ control: ControlState) -> Set<RecordKey>? {
    if control.revision == revision { return [] }
    guard let later = control.revisions.later(than: revision), later.last?.number == control.revision else { return nil }
    return Set(later.flatMap(\.changes).map(\.key))
  }
}

extension MeshObject {
  /// Decodes a record. On a worker node, a Secret stays encrypted until it is fetched from a control node. A changed Secret keeps
  /// its old values until the new ones arrive, so that no handshake fails.
  public init(_ key: RecordKey, _ record: ObjectRecord, openedBy secrets: SecretSeal) throws(CanonicalError) {
    guard let borrowed = secrets.borrowed else {
      self = try .decode(canonical: record.bytes, opening: secrets.open)
      return
    }
    self = try .decode(canonical: record.bytes)
    if let lent = borrowed[key], lent.created == record.created.number { self = holding(lent.values) }
  }
}

extension RecordKey {
  package init(_ key: ObjectKey) {
    self.init(group: key.kind.group, kind: key.kind.rawValue, namespace: key.namespace, name: key.name)
  }
}
