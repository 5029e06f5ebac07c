import Cluster
import Consensus
import MeshObjects
import Primitives

extension OperatorCA {
  /// Reads the operator's CA from its Secret; nil for any other object, or if the values are not decrypted.
  ///
  /// - Parameter now: seconds since 1970.
  public init?(in object: MeshObject, now: Int64) throws(FileError) {
    guard RecordKey(object.key) == Self.secret, case .secret(let secret) = object.spec, !secret.isSealed else { return nil }
    try self.init(files: secret.data, now: now)
  }

  /// Returns an error for each changed object that should hold the operator's CA but is unusable.
  static func findings(for changed: [MeshObject], now: Int64) -> [Finding] {
    changed.compactMap { object in
      do throws(FileError) {
        _ = try OperatorCA(in: object, now: now)
        return nil
      } catch {
        return Finding(
          severity: .error, code: Finding.Code.schema, object: "\(object.key)", path: FieldPath.root / "data",
          reason: error.description)
      }
    }
  }
}

/// Watches the Secret that holds the operator's CA.
struct AuthoritySecret {
  enum News {
    case same
    /// The Secret has changed. Without an operator's CA, the nodes' own CAs sign.
    case changed(OperatorCA?)
    case unusable(String)
  }

  private var version: LogIndex?
  private var wasUnusable = false

  mutating func news(in control: ControlState, secrets: SecretSeal, now: Int64) -> News {
    let stored = control.objects[OperatorCA.secret]
    let borrowed = secrets.borrowed?[OperatorCA.secret]
    // The Secret's content is unknown until this node has the key of the Secrets, or a copy from a control node.
    let isReadable = stored == nil || secrets.isShared || borrowed?.version == stored?.version.number
    let needsReading = stored?.version != version || wasUnusable
    guard needsReading, isReadable else { return .same }
    wasUnusable = false
    guard let stored else {
      version = nil
      return .changed(nil)
    }
    do {
      let authority: OperatorCA? =
        if let borrowed {
          try OperatorCA(files: borrowed.values, now: now, hasKey: false)
        } else {
          try OperatorCA(in: MeshObject.decode(canonical: stored.bytes, opening: secrets.open), now: now)
        }
      version = stored.version
      return .changed(authority)
    } catch {
      // The Secret is read again next time: to a clock that is behind, a new certificate is not valid yet.
      wasUnusable = true
      return .unusable("the authority in the Secret istio-system/cacerts cannot be used: \(error)")
    }
  }
}
