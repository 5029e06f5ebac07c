import Consensus
import Glibc

/// Replaces a damaged `local.db` by one with the facts that can still be read. The node has promised nothing by that file.
struct LocalStoreRepair {
  let directory: String

  /// The facts that no other node has, each with what its loss means to the operator.
  private static let ownFacts: KeyValuePairs<String, String> = [
    StoredFact.gateways: "gateways that were added by command have to be added again (mesh-node gateway add)",
    StoredFact.attachedUnits: "the ports of a stopped attached unit are not guarded until it has run again",
    StoredFact.departure: "a node that had left the cluster joins it again",
    StoredFact.hardened: "\"hardened\" in the cluster file takes effect again",
  ]

  private var file: String { "\(directory)/local.db" }

  /// Leaves a file that opens, or none. Returns what the operator has to know, or nil if all was well.
  func run() throws(StorageError) -> String? {
    var status = stat()
    guard stat(file, &status) == 0, status.st_size > 0 else {
      // The node makes this key after the file, at its first start.
      guard fileExists("\(directory)/pki/node-key.pem") else { return nil }
      return Self.note("\(file) was missing or empty", losses: Self.ownFacts.map(\.value))
    }
    guard let damage = try damage() else { return nil }
    let (facts, losses) = salvage()
    DamagedFile.setAside("\(file)-wal", because: damage)
    let event = DamagedFile.setAside(file, because: damage)
    let store = try LocalStore(directory: directory)
    for (key, value) in facts { try store.set(key, value) }
    return Self.note(event, losses: losses)
  }

  private static func note(_ event: String, losses: [String]) -> String {
    ([event, "this node fetches the cluster's state again"] + losses).joined(separator: "; ")
  }

  private func damage() throws(StorageError) -> String? {
    do throws(StorageError) {
      try LocalStore(directory: directory).verify()
      return nil
    } catch {
      switch error {
      case .corrupt(_, let detail): return detail
      case .cannotOpen(_, let detail) where isAccessible: return detail
      default: throw error
      }
    }
  }

  /// Files of another user are not damaged.
  private var isAccessible: Bool {
    [directory, file, "\(file)-wal"].allSatisfy { (path: String) in access(path, R_OK | W_OK) == 0 || errno == ENOENT }
  }

  private func salvage() -> (facts: [String: [UInt8]], losses: [String]) {
    guard let store = try? LocalStore(directory: directory) else { return ([:], Self.ownFacts.map(\.value)) }
    var facts: [String: [UInt8]] = [:]
    var losses: [String] = []
    for key in (try? store.keys()) ?? [] { facts[key] = try? store.value(key) }
    for (key, loss) in Self.ownFacts {
      do { facts[key] = try store.value(key) } catch { losses.append(loss) }
    }
    // Without the entries that were applied since, the stored state would bring back old policies.
    facts[StoredFact.controlState] = (try? store.controlState())?.snapshot()
    return (facts, losses)
  }
}
