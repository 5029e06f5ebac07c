import Cluster
import Consensus
import Primitives
import Problems

/// The diverged Raft histories that a node abandoned for the leader's. Each is a folder, reported until it is removed.
struct LostHistory: Sendable {
  /// The most revisions and objects that a message names.
  private static let namesMax: Int = 8
  private static let summaryBytesMax: Int = 16_384

  private let directory: String

  init(in dataDirectory: String) { directory = "\(dataDirectory)/lost-history" }

  /// Writes the node's state as a backup, and its versions of the lost objects for `apply`. Returns what to tell people.
  func keep(_ own: Backup, replacedBy state: ControlState) throws -> String {
    let lost = own.state.revisions(lostIn: state)
    let keys = Set(lost.flatMap(\.changes).map(\.key)).sorted()
    let folder = "\(directory)/revision-\(own.revision)-\(hexString(own.state.history.bytes.prefix(4)))"
    try createDirectories(folder)
    try replaceFile("\(folder)/state.backup", with: own.bytes, mode: 0o600)
    var summary = "this node had another history than the leader, and has taken the leader's; "
    if lost.isEmpty {
      summary += "no revision is lost, but changes of members, tokens and rights may be"
    } else {
      let names = keys.map { own.state.objects[$0] == nil ? "the deletion of \($0)" : "\($0)" }
      let numbers = Self.list(lost.map(\.number.description))
      summary += "the cluster has lost \(lost.count == 1 ? "revision" : "the revisions") \(numbers): \(Self.list(names))"
      // Skip Secrets, since `apply` would take their encrypted values for plaintext.
      let objects = keys.filter { $0.kind != "Secret" }.compactMap { own.state.objects[$0]?.bytes }
      try replaceFile("\(folder)/objects.yaml", with: objects.flatMap { Array("---\n".utf8) + $0 + [10] }, mode: 0o600)
    }
    try replaceFile("\(folder)/summary", with: Array("\(summary)\n".utf8), mode: 0o600)
    return "\(summary); its own is in \(folder)"
  }

  /// Returns a problem for each history that is still on the disk. Every call reads the disk.
  func problems() -> [Problem] {
    fileNames(in: directory).sorted().compactMap { name in
      let folder = "\(directory)/\(name)"
      guard let summary = try? readFile("\(folder)/summary", bytesMax: Self.summaryBytesMax) else { return nil }
      let text = String(decoding: summary.dropLast(), as: UTF8.self)
      guard fileExists("\(folder)/objects.yaml") else {
        return Problem(.historyLost, text, severity: .warning, remedy: "review those, and then remove \(folder)")
      }
      return Problem(
        .historyLost, text,
        remedy: "on a control node, apply what is still wanted from \(folder)/objects.yaml, and then remove that folder")
    }
  }

  private static func list(_ names: [String]) -> String { names.listed(atMost: namesMax) }
}
