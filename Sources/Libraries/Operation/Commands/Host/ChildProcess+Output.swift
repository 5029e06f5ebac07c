import Glibc

extension ChildProcess {
  /// Runs a program to its end and returns its output and errors; throws them when it fails.
  @discardableResult
  static func output(of arguments: [String], user: HostUser? = nil) throws -> String {
    let (succeeded, text) = try outcome(of: arguments, user: user)
    guard succeeded else { throw CommandFailure("\(arguments.joined(separator: " ")) failed: \(text)") }
    return text
  }

  static func outcome(of arguments: [String], user: HostUser? = nil) throws -> (succeeded: Bool, output: String) {
    var ends: [Int32] = [-1, -1]
    guard pipe(&ends) == 0 else { throw CommandFailure("pipe: \(errorText(errno))") }
    defer { close(ends[0]) }
    let started = Result { try ChildProcess(arguments, environment: currentEnvironment(), output: ends[1], user: user) }
    close(ends[1])
    let child = try started.get()
    var bytes: [UInt8] = []
    var chunk = [UInt8](repeating: 0, count: 64 * 1024)
    while case let count = read(ends[0], &chunk, chunk.count), count > 0 {
      if bytes.count < CommandLineLimits.answerBytesMax { bytes += chunk[..<count] }
    }
    var status: Int32 = 0
    waitpid(child.pid, &status, 0)
    return (status == 0, String(decoding: bytes, as: UTF8.self))
  }
}
