import Glibc
import Primitives

/// An OCI hook that lets each `ContainerFollower` capture a podman container before its process starts.
enum PodmanHook {
  /// The only folder that every version of podman reads by default.
  private static let directory: String = "/usr/share/containers/oci/hooks.d"
  static let path: String = "\(directory)/mesh-node.json"

  static var hasEngine: Bool { ["/usr/bin", "/usr/local/bin"].contains { access("\($0)/podman", X_OK) == 0 } }
  static var isInstalled: Bool { access(path, F_OK) == 0 }

  /// A failing hook stops its container from starting, so the hook is a shell that always succeeds, even without the package.
  private static func text(_ program: String) -> String {
    let script =
      "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin; export PATH; "
      + "timeout \(ContainerHold.secondsMax) \(program) workload container-runtime hold - >/dev/null 2>&1; exit 0"
    return """
      {
        "version": "1.0.0",
        "hook": {"path": "/bin/sh", "args": ["sh", "-c", \(JSONText.quoted(script))]},
        "when": {"always": true},
        "stages": ["createRuntime"]
      }

      """
  }

  /// Installs the hook, and returns the lines to print.
  static func install(isDryRun: Bool) throws -> [String] {
    let line = "\(path): a hook that lets the mesh capture a container"
    guard !isDryRun else { return ["for podman, this would write:", "  \(line)"] }
    mkdir("/usr/share/containers", 0o755)
    try UnitFile.write(text(ContainerHold.quotedProgram()), to: path)
    return [line, "containers of podman get it at their next start"]
  }

  static func remove(isDryRun: Bool) throws -> [String] {
    if !isDryRun { try UnitFile.remove(path) }
    return ["\(path) \(isDryRun ? "would be" : "is") removed"]
  }
}
