import Cluster
import Glibc
import Primitives

/// Finds attachment units that still run the old binary, since an upgrade reloads only the node.
enum ReplacedProgramCheck {
  static var results: [CheckResult] {
    guard let own = program(of: "self") else { return [] }
    let old = fileNames(in: "/proc").compactMap { pid_t($0) }.filter { program(of: "\($0)") == "\(own) (deleted)" }
    let groups = old.map(ProcessSockets.controlGroup)
    let units = Set(groups.compactMap { $0.split(separator: "/").last }).filter { $0.hasPrefix("mesh-") && $0.contains("@") }
    guard !units.isEmpty else { return [] }
    let names = units.sorted().map { $0.contains("\\") ? "'\($0)'" : String($0) }.joined(separator: " ")
    return [
      .warning(
        .node, "attachments still run the program from before the last upgrade", why: "they run as root, and lack its fixes",
        fix: "at a time when their connections may end: systemctl restart \(names)")
    ]
  }

  private static func program(of process: String) -> String? {
    var target = [CChar](repeating: 0, count: Int(PATH_MAX))
    let count = readlink("/proc/\(process)/exe", &target, target.count)
    return count > 0 ? String(decoding: target.prefix(count).map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self) : nil
  }
}
