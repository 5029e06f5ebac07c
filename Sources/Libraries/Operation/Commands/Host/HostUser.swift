import Glibc
import Primitives

/// A local user account, for running a command as someone other than the caller.
public struct HostUser: Sendable {
  private static let noGroup: gid_t = 65_534

  let name: String
  let home: String
  let id: uid_t
  let group: gid_t
  /// All of the user's groups, including `group`.
  let groups: [gid_t]

  /// - Parameter text: a name, or a number, which needs no entry in the user database.
  init(_ text: String) throws {
    let number = parseDecimal(text.utf8, max: UInt64(uid_t.max) - 1)
    guard let entry = getpwnam(text) ?? number.flatMap({ getpwuid(uid_t($0)) }), let name = entry.pointee.pw_name else {
      guard let number else { throw CommandFailure("this host has no user '\(text)'; create it: useradd --system \(text)") }
      // Use the user id as the group id, unless a group with that id exists, which belongs to somebody else.
      let own = getgrgid(gid_t(number)) == nil ? gid_t(number) : Self.noGroup
      self.name = text
      home = "/"
      id = uid_t(number)
      group = own
      self.groups = [own]
      return
    }
    self.name = String(cString: name)
    home = entry.pointee.pw_dir.map { String(cString: $0) } ?? "/"
    id = entry.pointee.pw_uid
    group = entry.pointee.pw_gid
    var count = Int32(CommandLineLimits.groupsMax)
    var groups = [gid_t](repeating: 0, count: CommandLineLimits.groupsMax)
    guard getgrouplist(name, group, &groups, &count) >= 0 else {
      throw CommandFailure("the user \(self.name) is in more than \(CommandLineLimits.groupsMax) groups")
    }
    self.groups = Array(groups.prefix(Int(count)))
  }

  /// Returns nil if the named user is this process's user.
  static func other(named name: String, toStart program: String) throws -> HostUser? {
    let user = try HostUser(name)
    if user.id == geteuid() { return nil }
    guard geteuid() == 0 else {
      throw CommandFailure("\(current) may not start \(program) as \(user.name): only root can, or leave out --user")
    }
    return user
  }

  /// The name of the user of this process, or its number.
  static var current: String { getpwuid(geteuid())?.pointee.pw_name.map { String(cString: $0) } ?? "\(geteuid())" }
}
