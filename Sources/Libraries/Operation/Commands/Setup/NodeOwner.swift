import Cluster
import FoundationEssentials
import Glibc
import NodeSetup

extension ClusterFile {
  /// The package's user, if the data directory lies in that user's folder.
  private var packageUser: HostUser? {
    guard resolved(dataDirectory).hasPrefix("\(InstalledNode.stateDirectory)/"), let user = try? HostUser(InstalledNode.user)
    else { return nil }
    return Self.owner(of: InstalledNode.stateDirectory) == user.id ? user : nil
  }

  private static func owner(of path: String) -> uid_t? {
    var status = stat()
    return stat(path, &status) == 0 ? status.st_uid : nil
  }

  /// The package's user, if a node that root starts should run as that user. The service could not use files that root has written.
  ///
  /// The node goes on as root if its data belongs to root already, or if the user could not read the cluster file or write the log.
  public func userInsteadOfRoot(of node: Node, logFile: String?) -> HostUser? {
    guard geteuid() == 0, Self.owner(of: dataDirectory(of: node)) != 0, let user = packageUser else { return nil }
    let userHasAccess: Bool? = try? asOwner { Self.mayUse(path, R_OK) && (logFile.map(Self.mayWrite) ?? true) }
    if userHasAccess == true { return user }
    Terminal.warn(
      "the node runs as root, since \(user.name) cannot use its cluster file or log; the service cannot use its data")
    return nil
  }

  private static func mayUse(_ path: String, _ mode: Int32) -> Bool { faccessat(AT_FDCWD, path, mode, AT_EACCESS) == 0 }

  private static func mayWrite(_ path: String) -> Bool {
    let folder: String = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
    return mayUse(fileExists(path) ? path : folder, W_OK)
  }

  /// What to do if another user has left files of the node that this one cannot use, as after one start with sudo.
  public func adviceOnOwner(of node: Node) -> String? {
    guard let (path, owner, remedy) = foreignFile(of: node) else { return nil }
    guard let user = packageUser else {
      return "\(path) belongs to \(owner). Start the node as \(owner), or take its files over: \(remedy)"
    }
    guard geteuid() == user.id else { return "This node belongs to the package. Start it with: \(Maintenance.startCommand)" }
    return "\(path) belongs to \(owner). Give it to the node's user: \(remedy)"
  }

  /// The files that keep the package's service from starting. Only root can tell.
  func ownerChecks(of node: Node) -> [CheckResult] {
    guard geteuid() == 0, let user = packageUser else { return [] }
    let why = "the service runs as the user \(user.name), and cannot start"
    var results: [CheckResult] = []
    try? asOwner {
      if path == InstalledNode.clusterFile, !Self.mayUse(path, R_OK) {
        results.append(.error(.rights, "\(user.name) cannot read \(path)", why: why, fix: "sudo chmod a+r \(path)"))
      }
      if let (path, owner, remedy) = foreignFile(of: node) {
        results.append(.error(.rights, "\(path) belongs to \(owner)", why: why, fix: remedy))
      }
    }
    return results
  }

  /// The first file of the node that belongs to another user and is closed to this one, with the command that takes all over.
  private func foreignFile(of node: Node) -> (path: String, owner: String, remedy: String)? {
    let data = dataDirectory(of: node)
    let parent = String(data[..<(data.lastIndex(of: "/") ?? data.endIndex)])
    let contents = ((try? FileManager.default.subpathsOfDirectory(atPath: data)) ?? []).map { "\(data)/\($0)" }
    for path in [data] + contents + [joinSecretPath, parent] {
      let needed = path == data ? R_OK | W_OK : R_OK
      guard let id = Self.owner(of: path), id != geteuid(), !Self.mayUse(path, needed) else { continue }
      let isOfPackage = path.hasPrefix("\(InstalledNode.stateDirectory)/")
      let tree = if isOfPackage { InstalledNode.stateDirectory } else if contents.contains(path) { data } else { path }
      return (path, (try? HostUser("\(id)").name) ?? "another user", "sudo chown -R \(HostUser.current) \(tree)")
    }
    return nil
  }

  /// Writes a stopped node's files. For the packaged node, root writes as the node's user, who could not read them otherwise.
  public func asOwner<Value>(_ write: () throws -> Value) throws -> Value {
    guard geteuid() == 0, resolved(dataDirectory).hasPrefix("\(InstalledNode.stateDirectory)/"),
      let user = try? HostUser(InstalledNode.user)
    else { return try write() }
    let group = getegid()
    defer {
      _ = seteuid(0)
      _ = setegid(group)
    }
    guard setegid(user.group) == 0, seteuid(user.id) == 0 else {
      throw CommandFailure("cannot act as the user \(user.name): \(errorText(errno))")
    }
    return try write()
  }
}

extension HostUser {
  /// The capabilities of the package's unit, as far as root has them itself. In a container, root often lacks some.
  private static var nodeCapabilities: String {
    let line = HostFile.lines("/proc/self/status")?.first { $0.hasPrefix("CapPrm:") }
    let permitted: UInt64 = line?.split(separator: "\t").last.flatMap { UInt64($0, radix: 16) } ?? .max
    let wanted: [(name: String, bit: UInt64)] = [("net_bind_service", 10), ("net_admin", 12), ("net_raw", 13)]
    return (["-all"] + wanted.filter { permitted >> $0.bit & 1 == 1 }.map { "+\($0.name)" }).joined(separator: ",")
  }

  /// Replaces this process by one that runs the node as this user.
  public func startNode(_ arguments: [String], token: String?) throws -> Never {
    Terminal.errorLine("note: the data directory is the package's, so the node runs as the user \(name)")
    var command = ["setpriv", "--reuid=\(id)", "--regid=\(group)", "--init-groups"]
    command += ["--inh-caps=\(Self.nodeCapabilities)", "--ambient-caps=\(Self.nodeCapabilities)"]
    command += [resolvedPath("/proc/self/exe") ?? ProgramArguments.all[0]] + arguments
    // The user may be unable to read the token's file, and a command line is open to all.
    if let token {
      var ends: [Int32] = [-1, -1]
      guard pipe(&ends) == 0, Glibc.write(ends[1], token, token.utf8.count) == token.utf8.count else {
        throw CommandFailure("cannot pass the token on: \(errorText(errno))")
      }
      close(ends[1])
      command.append("--token=@/dev/fd/\(ends[0])")
    }
    execvp(command[0], command.map { strdup($0) } + [nil])
    throw CommandFailure(
      "cannot become the user \(name) with setpriv: \(errorText(errno)); start the service instead: \(Maintenance.startCommand)"
    )
  }
}
