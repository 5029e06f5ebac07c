import Cluster
import Consensus
import Networking
import Primitives

/// The Raft record of the cluster's login cookie key: the encrypted key, and the nodes that may know it.
struct CookieKey: Equatable, Sendable {
  static let kind: MeshRecords.Kind = .served("LoginKey")
  static let recordKey: RecordKey = kind.key(name: "cookies")

  let sealed: [UInt8]
  let nodes: Set<String>

  init(sealed: [UInt8], nodes: Set<String>) {
    self.sealed = sealed
    self.nodes = nodes
  }

  init?(in control: ControlState) {
    guard let record = control.auxiliary.mesh[Self.kind][Self.recordKey] else { return nil }
    var reader = ByteReader(record.bytes)
    guard let sealed = try? reader.lengthPrefixed(max: 256) else { return nil }
    var nodes: Set<String> = []
    while let name = try? reader.string(max: 63) { nodes.insert(name) }
    self.init(sealed: Array(sealed), nodes: nodes)
  }

  var bytes: [UInt8] {
    var writer = ByteWriter()
    writer.lengthPrefixed(sealed)
    for name in nodes.sorted() { writer.string(name) }
    return writer.bytes
  }

  static func members(of control: ControlState) -> Set<String> { Set(control.trust.anchors.map(\.node.string)) }

  /// Returns the record to replace `old`, or nil if that may stay. The key changes only when one of its nodes has left.
  static func successor(of old: CookieKey?, members: Set<String>, _ seal: SecretSeal) -> CookieKey? {
    guard let old, old.nodes.isSubset(of: members), let key = seal.open(old.sealed) else {
      return CookieKey(sealed: seal.seal(secureRandom(count: AEAD.keyBytes)), nodes: members)
    }
    return old.nodes == members && seal.isPresent(old.sealed) ? nil : CookieKey(sealed: seal.seal(key), nodes: members)
  }

  /// Derives one policy's key, which reveals nothing about the keys of other policies.
  func key(named name: String, _ seal: SecretSeal) -> [UInt8]? {
    seal.open(sealed).map {
      HKDF.derive(material: $0, salt: [], info: Array("mesh-node login 1 \(name)".utf8), count: AEAD.keyBytes)
    }
  }
}
