import Capture
import Cluster
import Glibc

/// The files from which this host loads its firewall at boot.
enum SavedFirewall {
  private struct File {
    let path: String
    let ruleset: SavedRuleset
  }

  /// The files that nftables.service loads on Debian and Red Hat.
  private static let usualPaths: [String] = ["/etc/nftables.conf", "/etc/sysconfig/nftables.conf"]
  /// Block lists of whole countries have some megabytes.
  private static let bytesMax: Int = 256 << 20
  private static let filesMax: Int = 1_024

  /// Returns a sentence for each file that it has changed.
  static func removeMeshTables(from paths: [String] = []) throws -> [String] {
    // Fail for a named file that cannot be read, which `files(from:)` would skip.
    for path in paths { _ = try readFile(path, bytesMax: bytesMax) }
    return try files(from: paths.isEmpty ? usualPaths : paths).map { file in
      var status = stat()
      guard stat(file.path, &status) == 0 else { throw CommandFailure("\(file.path): \(errorText(errno))") }
      try replaceFile(file.path, with: file.ruleset.remainder, mode: status.st_mode & 0o7777)
      _ = chown(file.path, status.st_uid, status.st_gid)
      chmod(file.path, status.st_mode & 0o7777)
      return "removed from \(file.path): \(file.ruleset.meshTables.joined(separator: ", "))"
    }
  }

  static var checks: [CheckResult] {
    var results: [CheckResult] = files(from: usualPaths).map {
      .warning(
        .firewall, "\($0.path) has tables of the mesh: \($0.ruleset.meshTables.joined(separator: ", "))",
        why: "nft refuses the whole file with them; only a start of nftables.service removes them first",
        fix: "mesh-node node clean-firewall")
    }
    if Systemctl.isRunning, (try? Systemctl.property("ActiveState", of: "nftables.service")) == "failed" {
      results.append(
        .warning(
          .firewall, "nftables.service has failed", why: "the host may have no firewall",
          fix: "systemctl restart nftables; if it fails again: journalctl -u nftables"))
    }
    return results
  }

  /// The files that contain the mesh's tables, among these paths and everything that they include.
  private static func files(from paths: [String]) -> [File] {
    var pending = paths
    var seen = Set<String>()
    var found = [File]()
    while let written = pending.popLast(), seen.count < filesMax {
      // Resolve the path, so that rewriting the file does not replace a symbolic link.
      guard let path = resolvedPath(written) else { continue }
      guard seen.insert(path).inserted, let bytes = try? readFile(path, bytesMax: bytesMax) else { continue }
      let ruleset = SavedRuleset(bytes)
      if !ruleset.meshTables.isEmpty { found.append(File(path: path, ruleset: ruleset)) }
      pending += ruleset.includes.flatMap { matches(of: $0.hasPrefix("/") ? $0 : "/etc/\($0)") }
    }
    return found
  }

  private static func matches(of pattern: String) -> [String] {
    var found = glob_t()
    defer { globfree(&found) }
    guard glob(pattern, 0, nil, &found) == 0 else { return [] }
    return (0..<Int(found.gl_pathc)).compactMap { found.gl_pathv[$0].map { String(cString: $0) } }
  }
}
