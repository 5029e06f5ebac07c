import CLinux
import FoundationEssentials
import Glibc
import Networking
import NodeSetup

/// The process that replaces this one at a reload.
struct Successor: Sendable {
  /// The file of the running program, also after a package has replaced it.
  static let runningProgram = "/proc/self/exe"

  let process: pid_t
  private let channel: HandoverChannel

  /// Starts the process and waits until it has accepted the cluster file. Nothing is handed over yet.
  init(program: String, of parts: NodeParts, isFallback: Bool = false) async throws {
    var ends: [Int32] = [-1, -1]
    let type = Int32(SOCK_SEQPACKET.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
    guard socketpair(AF_UNIX, type, 0, &ends) == 0 else { throw SystemError("create socket pair", code: errno) }
    channel = HandoverChannel(adopting: ends[0])
    process = Self.spawn(program, parts, channel: ends[1], isFallback: isFallback)
    close(ends[1])
    guard process > 0 else { throw SystemError("start \(program)", code: -process) }
    try await killOnFailure { try await channel.expect(.prepared, within: ReloadLimits.preparation) }
  }

  /// Passes the descriptors, and returns when the process serves.
  func start(with descriptors: [String: Int32]) async throws {
    try await killOnFailure {
      for (name, descriptor) in descriptors { try await channel.send(.descriptor, name, descriptor: descriptor) }
      try await channel.send(.start)
      try await channel.expect(.serving, within: ReloadLimits.start)
    }
  }

  private func killOnFailure(_ step: () async throws -> Void) async throws {
    do { try await step() } catch {
      kill(process, SIGKILL)
      throw error
    }
  }

  private static func spawn(_ program: String, _ parts: NodeParts, channel: Int32, isFallback: Bool) -> pid_t {
    var environment = ProcessInfo.processInfo.environment
    environment[HandoverChannel.environmentVariable] = parts.file.placement(of: parts.node)
    environment[HandoverChannel.fallbackVariable] = isFallback ? "1" : nil
    let words = parts.options.reloadCommand.map { strdup($0) }
    let variables = environment.map { strdup("\($0.key)=\($0.value)") }
    defer { for pointer in words + variables { free(pointer) } }
    return cl_spawn_successor(program, words + [nil], variables + [nil], channel)
  }
}
