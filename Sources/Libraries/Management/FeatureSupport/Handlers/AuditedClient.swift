import Cluster
import Glibc
import Networking
import Primitives
import Telemetry

/// A local client process, as the audit log identifies it.
package struct AuditedClient: Sendable {
  package let credentials: PeerCredentials
  /// The user who logged in, even if the process now runs as another (`sudo`); nil where the kernel does not know.
  package let login: uid_t?

  /// Call this before responding to the process, which may exit afterwards.
  package init(_ credentials: PeerCredentials) {
    self.credentials = credentials
    let text = try? readFile("/proc/\(credentials.process)/loginuid", bytesMax: 16)
    login = text.flatMap { parseDecimal($0.prefix { $0 != ASCII.newline }, max: UInt64(uid_t.max - 1)) }.map { uid_t($0) }
  }

  /// Restores a client whose login user was looked up earlier.
  package init(_ credentials: PeerCredentials, login: uid_t?) {
    self.credentials = credentials
    self.login = login
  }

  package var user: String { Self.name(of: credentials.user) }

  /// The user, and behind `sudo` also the one who has logged in.
  package var person: String {
    guard credentials.user == 0, let login, login != 0 else { return user }
    return "\(Self.name(of: login)) as \(user)"
  }

  package func add(to line: inout AuditLine) {
    line.add("user", user)
    if let login, login != credentials.user { line.add("login_user", Self.name(of: login)) }
    line.add("uid", credentials.user)
    line.add("pid", credentials.process)
  }

  /// Returns the numeric id if the host knows no name for the user.
  package static func name(of user: uid_t) -> String { UserNames.name(of: user) }

  /// Looks up this client's names off the loops, so that using them does not wait.
  package func lookUpNames() async { await UserNames.refresh(Set([credentials.user, login ?? credentials.user])) }
}
