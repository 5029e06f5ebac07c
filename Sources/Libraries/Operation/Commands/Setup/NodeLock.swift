import Cluster
import Glibc
import Networking
import NodeSetup
import Primitives

/// Inspects the lock on a node's data directory without acquiring it.
struct NodeLock {
  let path: String

  init(of node: ClusterFile.Node, in file: ClusterFile) { path = "\(file.dataDirectory(of: node))/\(DataDirectories.lockName)" }

  /// The process that has the lock, unless that is `known`. It is found even while it is starting or frozen.
  func holder(otherThan known: pid_t? = nil) -> pid_t? {
    var status = stat()
    guard stat(path, &status) == 0, let text = try? readFile(path, bytesMax: 32),
      let recorded = parseDecimal(text.prefix { $0 != ASCII.newline }, max: UInt64(pid_t.max)), recorded > 0,
      pid_t(recorded) != known,
      let table = try? readFile("/proc/locks", bytesMax: CommandLineLimits.lockTableBytesMax)
    else { return nil }
    // The recorded PID may be stale or from another PID namespace, so confirm it in the kernel's lock table.
    let isHolder = String(decoding: table, as: UTF8.self).split(separator: "\n").contains { line in
      let fields = line.split(separator: " ")
      return fields.count > 5 && fields[1] == "FLOCK" && fields[4] == "\(recorded)" && fields[5].hasSuffix(":\(status.st_ino)")
    }
    return isHolder ? pid_t(recorded) : nil
  }
}
