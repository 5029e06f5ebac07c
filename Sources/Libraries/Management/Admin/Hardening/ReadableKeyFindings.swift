import AdminProtocol
import Consensus
import Glibc
import MeshObjects

/// Finds keys stored in objects other than Secrets, which worker nodes can read.
enum ReadableKeyFindings {
  static func all(in control: ControlState) -> [HardeningFinding] {
    guard !control.rights.workers.isEmpty else { return [] }
    let records = control.sortedObjects + control.auxiliary.records.inKeyOrder { control.objects[$0] == nil }
    return records.compactMap { key, record in
      let subject = "\(key.kind) \(key.namespace)/\(key.name)"
      if key.kind == ObjectKind.requestAuthentication.rawValue, contains(#"\"oct\""#, record.bytes) {
        return HardeningFinding(
          .remains, subject: subject,
          reason: "its jwks has a symmetric key, with which a worker node can sign tokens; use an issuer with a public key")
      }
      guard contains("PRIVATE KEY-----", record.bytes) else { return nil }
      return HardeningFinding(
        .remains, subject: subject, reason: "it holds a private key, which worker nodes can read; put a new key into a Secret")
    }
  }

  /// Uses the C library for speed, since the whole configuration is searched.
  private static func contains(_ text: String, _ bytes: [UInt8]) -> Bool {
    (bytes + [0]).withUnsafeBytes { $0.bindMemory(to: CChar.self).baseAddress.flatMap { strstr($0, text) } != nil }
  }
}
