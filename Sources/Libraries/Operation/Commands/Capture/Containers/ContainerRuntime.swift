import Capture
import Cluster
import Glibc
import Primitives

/// An OCI runtime for Docker that wraps runc. It lets each `ContainerFollower` capture the container between `create` and
/// `start`, and withdraw it before a stop signal.
struct ContainerRuntime {
  /// Not owned by the package, since containers created with this runtime still need it after the package is removed.
  static let scriptPath: String = "/usr/local/sbin/mesh-runc"
  private static let reloadTimeout: Duration = .seconds(30)

  private let engine: ContainerEngine = .docker

  /// The message for a running Docker in which the runtime cannot be installed; nil if there is no such Docker.
  static var unsupportedEngine: String? {
    guard isActive("snap.docker.dockerd.service") else { return nil }
    return "Docker runs as a snap here, whose confinement hides the runtime from it, so its containers are captured a moment "
      + "after their start; to capture them before, replace the snap by the package docker.io or docker-ce"
  }

  static var hasEngine: Bool { isActive("docker.service") }

  private static func isActive(_ unit: String) -> Bool {
    Systemctl.isRunning && (try? Systemctl.property("ActiveState", of: unit)) == "active"
  }

  /// The wrapper of runc. It calls `container-runtime hold` for `… start ID`, and for `… kill ID SIGNAL` unless that is
  /// SIGKILL. `second` and `third` are counted from the last argument, and the bundle is the folder of the `--log` file.
  private static func script(_ program: String) -> String {
    """
    #!/bin/sh
    # Written by `mesh-node workload container-runtime install`. Containers with the runtime "mesh" cannot start without this file.
    program=\(program)
    hold() { [ ! -x "$program" ] || timeout \(ContainerHold.secondsMax) "$program" workload container-runtime hold "${log%/*}" "$@" </dev/null >/dev/null 2>&1; }
    log= third= second= last=
    for word; do
      [ "$last" != --log ] || log=$word
      third=$second second=$last last=$word
    done
    [ "$second" != start ] || hold
    [ "$third" != kill ] || [ "$last" = 9 ] || hold "$last"
    exec runc "$@"

    """
  }

  /// Installs the runtime in Docker, and returns the lines to print.
  func install(isDryRun: Bool) async throws -> [String] {
    var (file, originalBytes) = try daemonFile()
    try file.install(Self.scriptPath)
    let restart = try reasonToRestart()
    var lines = [
      "\(Self.scriptPath): a script that lets the mesh capture a container, and then runs runc",
      "\(DockerDaemonFile.path): the runtime \"mesh\", as the default",
    ]
    if restart == nil { lines.append("systemctl reload docker, which restarts no container") }
    let restartNotice = try hasRuntimeAsDefault() ? [] : [restart].compactMap(\.self)
    guard !isDryRun else { return ["for Docker, this would write and run:"] + lines.map { "  \($0)" } + restartNotice }
    try replaceFile(Self.scriptPath, with: Array(Self.script(ContainerHold.quotedProgram()).utf8), mode: 0o755)
    try write(Array(file.text.utf8))
    if restart == nil { try await reload(orRestore: originalBytes) { $0 == DockerDaemonFile.runtime } }
    return lines + restartNotice + [
      "containers get it when they are made; for those that exist: docker compose up -d --force-recreate"
    ]
  }

  /// Makes runc the default again, and returns the lines to print. The script stays while a container may still need it.
  func remove(isDryRun: Bool) async throws -> [String] {
    var (file, originalBytes) = try daemonFile()
    let restart = try reasonToRestart()
    // Until its restart, Docker gives the runtime to every new container.
    let restartNotice = try hasRuntimeAsDefault() ? restart : nil
    let users = try engine.containers { _, _ in true }.filter { $0.runtime == DockerDaemonFile.runtime }.map(\.name).sorted()
    let isInUse = !users.isEmpty || restartNotice != nil
    file.remove(isInUse: isInUse)
    if !isDryRun {
      try write(Array(file.text.utf8))
      if restart == nil { try await reload(orRestore: originalBytes) { $0 != DockerDaemonFile.runtime } }
      if !isInUse { unlink(Self.scriptPath) }
    }
    if let restartNotice {
      return [restartNotice, "new containers get runc after that; \(Self.scriptPath) stays until you run this again then"]
    }
    let removal = isDryRun ? "would be removed" : "is removed"
    let rest =
      users.isEmpty
      ? "\(Self.scriptPath) \(removal)"
      : "\(Self.scriptPath) stays for \(users.joined(separator: ", ")); run this again when they have been made anew"
    return ["new containers of Docker \(isDryRun ? "would get" : "get") runc", rest]
  }

  private func hasRuntimeAsDefault() throws -> Bool { try engine.defaultRuntime() == DockerDaemonFile.runtime }

  /// Why Docker must be restarted rather than reloaded; nil if a reload is safe.
  private func reasonToRestart() throws -> String? {
    guard let version = try engine.version(), version.isSpoiledByReload else { return nil }
    // Docker refuses a setting that is also on its command line, which would go unnoticed without a reload.
    let command = try Systemctl.facts(of: "docker.service").words("ExecStart")
    if let option = ["--default-runtime", "--add-runtime"].first(where: { name in command.contains { $0.hasPrefix(name) } }) {
      throw CommandFailure("docker.service has the option \(option); move it into \(DockerDaemonFile.path) first")
    }
    return "Docker \(version) is not reloaded, because containers with host-gateway could not start afterwards; "
      + "the change needs this, which restarts the containers unless live-restore is on: systemctl restart docker"
  }

  private func daemonFile() throws -> (file: DockerDaemonFile, bytes: [UInt8]) {
    let bytes =
      access(DockerDaemonFile.path, F_OK) == 0 ? try readFile(DockerDaemonFile.path, bytesMax: 1 << 20) : Array("{}\n".utf8)
    return (try DockerDaemonFile(bytes), bytes)
  }

  private func write(_ bytes: [UInt8]) throws {
    var status = stat()
    let mode = stat(DockerDaemonFile.path, &status) == 0 ? status.st_mode & 0o777 : 0o644
    mkdir("/etc/docker", 0o755)
    try replaceFile(DockerDaemonFile.path, with: bytes, mode: mode)
  }

  /// A file that Docker refuses would keep it from starting at the next boot, so that is rolled back.
  private func reload(orRestore originalBytes: [UInt8], until isDone: (String?) -> Bool) async throws {
    _ = try? Systemctl.run("reload", "docker.service")
    let deadline = ContinuousClock.now + Self.reloadTimeout
    while ContinuousClock.now < deadline {
      if let runtime = try? engine.defaultRuntime(), isDone(runtime) { return }
      try await Task.sleep(for: .milliseconds(100))
    }
    try write(originalBytes)
    throw CommandFailure("Docker has not taken the change, so \(DockerDaemonFile.path) is as before; see: journalctl -u docker")
  }
}
