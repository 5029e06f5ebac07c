import CLinux
import Cluster
import Glibc
import Primitives

enum TokenArgument {
  /// Every join token is longer than this, and begins with `mesh`.
  private static let bytesMin: Int = 64

  /// - Parameter argument: the file that holds the token, with or without `@`; `-` for standard input; or the token itself.
  static func text(_ argument: String) throws -> String {
    try read("join token", argument, isPath: argument.utf8.count < bytesMin && !argument.hasPrefix("mesh"))
  }

  /// The join token that the user pastes, or that standard input has. sudo writes a command's arguments to the journal, where a
  /// token would admit a node until it is used up.
  static func asked() throws -> String {
    guard isatty(STDIN_FILENO) == 1 else { return try text("-") }
    return getpass("Paste the join token (it is not shown): ").map { String(cString: $0) } ?? ""
  }

  static func bearer(_ argument: String) throws -> String { try read("token", argument) { $0 > ASCII.space } }

  private static func read(
    _ kind: String, _ argument: String, isPath: Bool = false, keeping isKept: (UInt8) -> Bool = { _ in true }
  ) throws -> String {
    guard argument.hasPrefix("@") || isPath || fileExists(argument) else {
      // Hide the token, since any user of the host can read a process's command line.
      cl_hide_argument(argument)
      return argument
    }
    let name = argument.hasPrefix("@") ? String(argument.dropFirst()) : argument
    let path = name == "-" ? "/dev/stdin" : name
    do {
      let bytes = try SavedText.utf8(readFile(path, bytesMax: CommandLineLimits.tokenFileBytesMax))
      return String(decoding: bytes.filter(isKept), as: UTF8.self)
    } catch { throw CommandFailure("the \(kind) cannot be read from \(path): \(error)") }
  }
}
