import Cluster
import FoundationEssentials
import Glibc

/// A dashboard session persisted across restarts. It holds only hashes, which cannot be used to log in.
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

  /// Returns no sessions if the file is missing or corrupt. The dashboard then asks for a new login code.
  static func all(in path: String) -> [StoredSession] {
    guard let bytes = try? readFile(path, bytesMax: DashboardLimits.sessionsMax << 10) else { return [] }
    return (try? JSONDecoder().decode([StoredSession].self, from: Data(bytes))) ?? []
  }

  /// Best effort: after a failed write, users merely need a new login code after the next restart.
  static func store(_ sessions: [StoredSession], in path: String) {
    guard let data = try? JSONEncoder().encode(sessions) else { return }
    try? replaceFile(path, with: Array(data), mode: 0o600)
  }
}
