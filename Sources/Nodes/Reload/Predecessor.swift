import Glibc
import Networking
import NodeSetup

/// The process that this one replaces at a reload.
public struct Predecessor: Sendable {
  /// The `ClusterFile.placement` of the previous process.
  let placement: String
  /// Another successor has failed before this one.
  let isFallingBack: Bool
  private let channel: HandoverChannel

  /// nil unless a reload has started this process.
  public init?() {
    guard let value = getenv(HandoverChannel.environmentVariable) else { return nil }
    placement = String(cString: value)
    unsetenv(HandoverChannel.environmentVariable)
    isFallingBack = getenv(HandoverChannel.fallbackVariable) != nil
    unsetenv(HandoverChannel.fallbackVariable)
    channel = HandoverChannel(adopting: fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 3))
    let empty = open("/dev/null", O_RDONLY)
    dup2(empty, STDIN_FILENO)
    close(empty)
  }

  var process: pid_t? { channel.creator }

  /// Asks the predecessor to release the data directory, and returns its descriptors.
  func takeOver() async throws -> [String: Int32] {
    try await channel.send(.prepared)
    return try await channel.expect(.start, within: ReloadLimits.start)
  }

  /// Tells the predecessor to stop accepting connections.
  func dismiss() async {
    ServiceManager.notify("MAINPID=\(getpid())")
    try? await channel.send(.serving)
  }

  /// Tells the predecessor why this process cannot start.
  public func report(failure: String) async { try? await channel.send(.failed, failure) }
}
