import Consensus
import Networking
import Primitives

/// An object as clients see it, encoded once for all lists and watchers.
final class APIObject: Sendable {
  let name: ObjectName
  /// Without `apiVersion` and `resourceVersion`.
  let json: JSONValue
  let version: ResourceVersion
  /// The index of the Raft entry that last wrote the object; zero for a computed view.
  let written: LogIndex
  let labels: [String: String]
  let metadataText: [UInt8]
  let otherMembersText: ArraySlice<UInt8>

  init(_ json: JSONValue, version: ResourceVersion, written: LogIndex) {
    self.json = json
    self.version = version
    self.written = written
    name = json.objectName
    labels = json[metadata: "labels"]?.members?.compactMapValues(\.string) ?? [:]
    var metadata = json["metadata"] ?? [:]
    // An object created by a dry run has no resource version.
    if version != ResourceVersion(.zero) { metadata[at: "resourceVersion"] = version.json }
    metadataText = metadata.text
    otherMembersText = json.removing("metadata").text.dropFirst().dropLast()
  }

  var isView: Bool { written == .zero }
  var byteCount: Int { metadataText.count + otherMembersText.count }

  /// A UUID that is equal on all nodes.
  static func uid(of parts: String...) -> JSONValue {
    let bytes = SHA256.hash(Array(parts.joined(separator: "/").utf8))
    return .string([0..<4, 4..<6, 6..<8, 8..<10, 10..<16].map { hexString(Array(bytes[$0])) }.joined(separator: "-"))
  }
}

/// One object created, changed or deleted.
struct APIChange: Sendable {
  let old: APIObject?
  let new: APIObject?
  let version: ResourceVersion
}
