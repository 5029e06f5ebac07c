import Glibc
import Networking
import Synchronization

/// The names of the host's users. A lookup may ask a directory server, and hang with it.
enum UserNames {
  private static let namesMax: Int = 4_096
  private static let known: Mutex<[uid_t: String]> = Mutex([:])
  /// The modules of the name service keep their sockets, so the threads share the descriptors of the process.
  private static let lookups = BlockingCalls<uid_t, String>(patience: .seconds(3), hasOwnDescriptors: false) { lookUp($0) }

  /// If the answer is late, a user keeps the last name, or else goes by its number until the answer comes.
  static func refresh(_ users: Set<uid_t>) async {
    _ = await lookups.values(for: users)
    known.withLock { known in
      for user in users where known[user] == nil { known[user] = "\(user)" }
    }
  }

  /// Blocks only for a user that was never refreshed.
  static func name(of user: uid_t) -> String { known.withLock { $0[user] } ?? lookUp(user) }

  private static func lookUp(_ user: uid_t) -> String {
    var entry = passwd()
    var found: UnsafeMutablePointer<passwd>?
    var texts = [CChar](repeating: 0, count: 16 * 1024)
    let name: String = texts.withUnsafeMutableBufferPointer { buffer in
      guard let start = buffer.baseAddress, getpwuid_r(user, &entry, start, buffer.count, &found) == 0, found != nil,
        let name = entry.pw_name
      else { return "\(user)" }
      return String(cString: name)
    }
    known.withLock { known in
      if known.count >= namesMax { known = [:] }
      known[user] = name
    }
    return name
  }
}
