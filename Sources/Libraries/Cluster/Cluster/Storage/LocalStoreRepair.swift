import Consensus
import Glibc

/// Rebuilds a damaged `local.db` from the values that are still readable. Raft's safety does not depend on this file.
struct LocalStoreRepair {
  let directory: String

  /// The stored values that cannot be recovered from peers, each with a message that explains the effect of losing it.
  private static let ownFacts: KeyValuePairs<String, String> = [
    StoredFact.gateways: "gateways that were added by command have to be added again (mesh-node gateway add)",
    StoredFact.attachedUnits: "the ports of a stopped attached unit are not protected until it has run again",
    StoredFact.departure: "a node that had left the cluster joins it again",
  ]

  private var file: String { "\(directory)/local.db" }

  /// Repairs or removes a damaged file. Returns a message for the operator, or nil if the file was intact.
  func run() throws(StorageError) -> String? {
    var status = stat()
    guard stat(file, &status) == 0, status.st_size > 0 else {
      // A node creates this key after `local.db` on its first start, so without the key nothing has been lost.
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

  /// Whether this user may access the files. A permission error must not be mistaken for corruption.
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
    // Include the entries applied after the stored snapshot, which on its own would restore outdated policies.
    facts[StoredFact.controlState] = (try? store.controlState())?.snapshot()
    return (facts, losses)
  }
}
