import Cluster
import FoundationEssentials
import Glibc

/// A session of the dashboard as it waits on the disk for the node's next process. It holds hashes, which open nothing.
struct StoredSession: Codable {
  var cookieHash: [UInt8]
  var keyHash: [UInt8]
  var process: pid_t
  var user: uid_t
  var group: gid_t
  var login: uid_t?
  /// In milliseconds since 1970.
  var begun: UInt64
  var used: UInt64

  /// None where the file is missing or damaged: the page then asks for a new code.
  static func all(in path: String) -> [StoredSession] {
    guard let bytes = try? readFile(path, bytesMax: DashboardLimits.sessionsMax << 10) else { return [] }
    return (try? JSONDecoder().decode([StoredSession].self, from: Data(bytes))) ?? []
  }

  /// A failure costs no more than a new code after the next restart.
  static func store(_ sessions: [StoredSession], in path: String) {
    guard let data = try? JSONEncoder().encode(sessions) else { return }
    try? replaceFile(path, with: Array(data), mode: 0o600)
  }
}
