import Capture
import Cluster
import Glibc
import Nodes

/// Writes and removes the files that make a systemd service a workload.
extension AttachedUnit {
  func attach(_ options: Options) throws {
    guard Systemctl.isRunning else {
      throw CommandFailure("systemd does not run here; start the application with: mesh-node run --capture host -- COMMAND")
    }
    guard ControlGroup.mountPoint != nil else {
      throw CommandFailure("this host has no cgroup v2 hierarchy; capture by user: mesh-node run --capture host --user NAME")
    }
    let facts = try Systemctl.facts(of: service)
    guard facts["LoadState"] == "loaded" else {
      throw CommandFailure("systemd has no unit \(service); see: systemctl list-unit-files --type service")
    }
    guard try Systemctl.property("LoadState", of: workloadService) == "loaded" else {
      throw CommandFailure("systemd has no unit mesh-workload@.service: install the mesh-node package, which has it")
    }
    if let obstacle = facts.obstacle { throw CommandFailure(obstacle) }
    try requireOwnDropIn()
    var options = options
    options.slice = facts["Slice"]
    options.nameServiceSwitch = NameServiceSwitch.replacement
    options.hidesNSCD = NameServiceSwitch.hasNSCD
    try write(files(options))
    try Systemctl.run("daemon-reload")
    let loaded = try Systemctl.facts(of: service)
    guard loaded["Slice"] == slice(below: options.slice) else {
      try detach()
      let others = loaded["DropInPaths"].split(separator: " ").filter { $0 != dropInPath }.joined(separator: ", ")
      throw CommandFailure(
        "another drop-in keeps \(service) in \(loaded["Slice"]), where it is not captured; "
          + "give the one with Slice= a name that sorts before mesh.conf, such as 10-slice.conf: \(others)")
    }
  }

  func restart() throws {
    try Systemctl.run("restart", service)
    guard try Systemctl.property("ActiveState", of: workloadService) == "active" else {
      throw CommandFailure("\(service) runs, but is not captured yet; see: journalctl -u \(workloadService)")
    }
  }

  /// The service keeps running, outside the mesh.
  func detach() throws {
    guard Self.all.contains(self) else {
      let attached = Self.all.map(\.name).joined(separator: ", ")
      throw CommandFailure("\(service) is not attached; \(attached.isEmpty ? "no unit is" : "these are: \(attached)")")
    }
    try requireOwnDropIn()
    // First, or the service would be stopped with a workload that it requires.
    try Self.remove(dropInPath)
    if Systemctl.isRunning {
      try Systemctl.run("daemon-reload")
      _ = try? Systemctl.run("stop", withdrawService, workloadService)
    }
    for path in paths { try Self.remove(path) }
    if Systemctl.isRunning { try Systemctl.run("daemon-reload") }
  }

  private func requireOwnDropIn() throws {
    guard hasForeignDropIn else { return }
    throw CommandFailure("\(dropInPath) was not written by mesh-node: give it another name")
  }

  private func write(_ files: [String: String]) throws {
    umask(0o022)
    for path in paths {
      guard let text = files[path] else {
        unlink(path)
        continue
      }
      for directory in [Self.directory(of: Self.directory(of: path)), Self.directory(of: path)] { mkdir(directory, 0o755) }
      try replaceFile(path, with: Array(text.utf8), mode: 0o644)
    }
  }

  /// With its directory, when that is empty then.
  private static func remove(_ path: String) throws {
    guard unlink(path) == 0 || errno == ENOENT else { throw CommandFailure("cannot remove \(path): \(errorText(errno))") }
    rmdir(directory(of: path))
  }

  private static func directory(of path: String) -> String { String(path[..<(path.lastIndex(of: "/") ?? path.endIndex)]) }
}
