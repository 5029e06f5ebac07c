import Cluster
import Consensus
import FeatureSupport
import NodeSetup
import Primitives
import Problems

/// Puts the settings of this node's cluster file into the log, once after each start.
struct SettingsProposer: NodeComponent {
  let cluster: ClusterRuntime
  let file: ClusterFile
  let storage: NodeStorage
  let log: NodeLog
  var startPhase: StartPhase { .established }

  /// The file's settings as an earlier start has remembered them; nil at the first start.
  static func lastFileSettings(in storage: NodeStorage) -> ClusterSettings? {
    var reader = ByteReader((try? storage.value(StoredFact.fileSettings)) ?? [])
    return try? ClusterSettings(from: &reader)
  }

  func run() async {
    let last = Self.lastFileSettings(in: storage)
    if last == nil { rememberFile() }
    await Reconciler().run {
      guard await decide(since: last) else { return .poll(.seconds(1)) }
      rememberFile()
      return .done
    }
  }

  /// Returns whether the Raft log has all the settings that it needs from the cluster file.
  private func decide(since last: ClusterSettings?) async -> Bool {
    let view = cluster.view
    guard view.raft.leader != nil, view.isTrusted(cluster.local.name) else { return false }
    let change = view.control.settings.change(toward: file.settings, last: last)
    if change.isEmpty || cluster.isWorker { return true }
    switch try? await cluster.propose(.changeSettings(change)) {
    case .applied?: log.info("the cluster now uses these settings from \(file.path): \(change.words)")
    case .unchanged?: break
    default: return false
    }
    return true
  }

  private func rememberFile() {
    var writer = ByteWriter()
    file.settings.encode(to: &writer)
    storage.set(StoredFact.fileSettings, writer.bytes)
  }

  func problems() async -> [Problem] { note.map { [Problem(.settings, $0)] } ?? [] }

  /// A note about settings in which this node's file may differ from what other nodes use.
  private var note: String? {
    let view = cluster.view
    let decided = view.control.settings
    // A joined node's cluster file is generated, and reflects the settings at the time of the join.
    let overruled = ClusterSettings.Key.allCases.compactMap { key in
      decided[key].flatMap { value in
        let inFile = file.settings[key] ?? value
        return inFile == value ? nil : (key, value)
      }
    }
    guard !file.hasJoined, !overruled.isEmpty else { return nil }
    let words = ClusterSettings(Dictionary(uniqueKeysWithValues: overruled)).words
    return "the cluster uses the setting \(words), which was set on another node or by a restore; "
      + "make \(file.path) match and reload this node, after which an edit here changes the setting"
  }
}

extension ClusterSettings {
  fileprivate var words: String {
    Key.allCases.compactMap { key in self[key].map { key == .tenantIsolation ? "\(key) \($0 == 1)" : "\(key) \($0)" } }
      .joined(separator: ", ")
  }
}
