import CLinux
import Glibc
import Primitives

/// A child process that this process started and must terminate.
struct ChildProcess: Sendable {
  let pid: pid_t

  /// Starts `arguments` (the first is looked up in PATH) as the leader of its own process group.
  ///
  /// - Parameters:
  ///   - diesWithParent: the kernel kills it when the starting *thread* ends; start it from a thread that stays.
  ///   - user: the user that the child runs as; nil for the user of this process.
  ///   - inForeground: it stays in this process's group instead, and so keeps the terminal; it also inherits open descriptors.
  init(
    _ arguments: [String], environment: [String: String], output: Int32 = -1,
    diesWithParent: Bool = false, user: HostUser? = nil, inForeground: Bool = false
  ) throws {
    guard let program = arguments.first else { throw CommandFailure("no command to start") }
    let variables = environment.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
    let pid = withCStrings(arguments) { argumentPointers in
      withCStrings(variables) { variablePointers in
        program.withCString { programPointer -> pid_t in
          var command = cl_command(
            program: programPointer, arguments: argumentPointers, environment: variablePointers,
            directory: nil, standard_output: output, standard_error: output, dies_with_parent: diesWithParent)
          let start = inForeground ? cl_spawn_in_foreground : cl_spawn_as
          guard let user else { return start(&command, nil) }
          return user.groups.withUnsafeBufferPointer { groups in
            var rights = cl_user(user: user.id, group: user.group, groups: groups.baseAddress, group_count: groups.count)
            return start(&command, &rights)
          }
        }
      }
    }
    guard pid > 0 else { throw CommandFailure("cannot start \(program): \(errorText(-pid))", code: -pid) }
    self.pid = pid
  }

  /// Sends a signal to the process and its group.
  func signal(_ number: Int32) {
    kill(-pid, number)
  }

  /// The exit reason, or nil while the process runs. This reaps the process, so do not call it again after a result.
  func poll() -> ExitReason? {
    var status: Int32 = 0
    let result = waitpid(pid, &status, WNOHANG)
    guard result == pid else { return result < 0 && errno == ECHILD ? .status(0) : nil }
    if cl_signaled(status) { return .signal(cl_term_signal(status)) }
    return .status(cl_exit_status(status))
  }

  enum ExitReason: Equatable, CustomStringConvertible {
    case status(Int32)
    case signal(Int32)
    var description: String {
      switch self {
      case .status(let code): "exit code \(code)"
      case .signal(let number): "signal \(number)"
      }
    }
  }
}

/// This process's environment.
func currentEnvironment() -> [String: String] {
  var variables: [String: String] = [:]
  var entry = environ
  while let pointer = entry.pointee {
    let text = String(cString: pointer)
    if let separator = text.firstIndex(of: "=") {
      variables[String(text[..<separator])] = String(text[text.index(after: separator)...])
    }
    entry += 1
  }
  if !DispatchLog.isSetByUser { variables[DispatchLog.variable] = nil }
  return variables
}

/// Calls `body` with an argument list for C: pointers to the strings, then nil.
func withCStrings<Result>(
  _ strings: [String], _ body: (UnsafePointer<UnsafeMutablePointer<CChar>?>) -> Result
) -> Result {
  let pointers: [UnsafeMutablePointer<CChar>?] = strings.map { strdup($0) } + [nil]
  defer { for pointer in pointers { free(pointer) } }
  return body(pointers)
}
