import Consensus
import Glibc
import Primitives

/// Stores large Raft snapshots in separate files beside `raft.db`, so that writing one does not block log appends.
///
/// A file is on the disk before the database refers to it, and is removed only when the database refers to a later snapshot.
struct SnapshotFiles: Sendable {
  let directory: String
  private static let prefix = "raft.snapshot."

  private func path(_ index: LogIndex) -> String { "\(directory)/\(Self.prefix)\(index.number)" }

  func write(_ state: [UInt8], at index: LogIndex) throws { try replaceFile(path(index), with: state, mode: 0o600) }

  func read(at index: LogIndex) throws(StorageError) -> [UInt8] {
    do { return try readFile(path(index), bytesMax: RaftLimits.snapshotBytesMax) } catch {
      throw .corrupt(file: path(index), detail: "the snapshot cannot be read: \(error)")
    }
  }

  /// Removes files by the index of their snapshots, half-written ones too.
  func remove(where isObsolete: (LogIndex) -> Bool) {
    for name in fileNames(in: directory) {
      guard name.hasPrefix(Self.prefix),
        let number = parseDecimal(name.utf8.dropFirst(Self.prefix.utf8.count).prefix(while: ASCII.isDigit))
      else { continue }
      if isObsolete(LogIndex(number)) { unlink("\(directory)/\(name)") }
    }
  }
}
