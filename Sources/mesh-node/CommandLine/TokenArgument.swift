import CLinux
import Cluster
import Primitives

enum TokenArgument {
  /// Every token is longer than this, and begins with `mesh`.
  private static let bytesMin: Int = 64

  /// - Parameter argument: the file that holds the token, with or without `@`; `-` for standard input; or the token itself.
  static func text(_ argument: String) throws -> String {
    let isShort = argument.utf8.count < bytesMin && !argument.hasPrefix("mesh")
    guard argument.hasPrefix("@") || isShort || fileExists(argument) else {
      // Hide the token, since any user of the host can read a process's command line.
      cl_hide_argument(argument)
      return argument
    }
    let name = argument.hasPrefix("@") ? String(argument.dropFirst()) : argument
    let path = name == "-" ? "/dev/stdin" : name
    do {
      return String(decoding: try SavedText.utf8(readFile(path, bytesMax: CommandLineLimits.tokenFileBytesMax)), as: UTF8.self)
    } catch { throw CommandFailure("the join token cannot be read from \(path): \(error)") }
  }
}
