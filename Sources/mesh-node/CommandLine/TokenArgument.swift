import CLinux
import Cluster
import Primitives

enum TokenArgument {
  /// - Parameter argument: `@FILE` that holds the token, `-` for standard input, or the token itself.
  static func text(_ argument: String) throws -> String {
    guard argument == "-" || argument.hasPrefix("@") else {
      // Every user of the host may read the command lines of all processes.
      cl_hide_argument(argument)
      return argument
    }
    let path: String = argument == "-" ? "/dev/stdin" : String(argument.dropFirst())
    do {
      return String(decoding: try SavedText.utf8(readFile(path, bytesMax: CommandLineLimits.tokenFileBytesMax)), as: UTF8.self)
    } catch { throw CommandFailure("the join token cannot be read from \(path): \(error)") }
  }
}
