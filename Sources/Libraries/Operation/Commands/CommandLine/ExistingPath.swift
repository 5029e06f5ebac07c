import Cluster
import Glibc

/// The absolute path, without links, of a file that a command needs.
func existingPath(_ path: String) throws(CommandFailure) -> String {
  guard let resolved = resolvedPath(path) else { throw CommandFailure("\(path): \(errorText(errno))") }
  return resolved
}
