import CLinux
import Glibc
import NodeSetup

/// The socket between a node's process and its successor. Different versions speak over it: unknown messages are skipped.
final class HandoverChannel: Sendable {
  /// In the order in which they are sent.
  enum Kind: UInt8 {
    /// From the successor: it has read the cluster file.
    case prepared = 1
    /// To the successor: one descriptor with its name.
    case descriptor = 2
    /// To the successor: the data directory is free.
    case start = 3
    /// From the successor: it accepts connections.
    case serving = 4
    /// From the successor, at any time, with the reason.
    case failed = 5
  }

  /// Marks a process's standard input as a handover channel. The value is `Predecessor.placement`.
  static let environmentVariable = "MESH_HANDOVER"
  /// Set if the predecessor has already stopped its control plane, so that refusing to start would gain nothing.
  static let fallbackVariable = "MESH_HANDOVER_FALLBACK"
  private static let pollInterval: Duration = .milliseconds(5)

  private let socket: Int32

  init(adopting socket: Int32) { self.socket = socket }
  deinit { close(socket) }

  /// The process that has made the channel.
  var creator: pid_t? {
    var process = pid_t(0)
    var user = uid_t(0)
    var group = gid_t(0)
    return cl_peer_credentials(socket, &process, &user, &group) >= 0 && process > 0 ? process : nil
  }

  func send(_ kind: Kind, _ text: String = "", descriptor: Int32? = nil) async throws {
    let bytes = [kind.rawValue] + text.utf8.prefix(ReloadLimits.messageBytesMax - 1)
    let descriptors = descriptor.map { [$0] } ?? []
    _ = try await retry(until: .now + ReloadLimits.preparation) {
      cl_send_descriptors(socket, bytes, bytes.count, descriptors, Int32(descriptors.count))
    }
  }

  /// Waits for a message, and returns the descriptors that came before it.
  @discardableResult
  func expect(_ expected: Kind, within limit: Duration) async throws -> [String: Int32] {
    let deadline = ContinuousClock.now + limit
    var received: [String: Int32] = [:]
    var bytes = [UInt8](repeating: 0, count: ReloadLimits.messageBytesMax)
    var descriptors = [Int32](repeating: -1, count: Int(CL_DESCRIPTORS_MAX))
    var descriptorCount: Int32 = 0
    while true {
      let count = try await retry(until: deadline) {
        cl_receive_descriptors(socket, &bytes, ReloadLimits.messageBytesMax, &descriptors, &descriptorCount)
      }
      let text = String(decoding: bytes[1..<count], as: UTF8.self)
      switch Kind(rawValue: bytes[0]) {
      case expected: return received
      case .failed: throw StartFailure(text)
      case .descriptor where descriptorCount == 1: received[text] = descriptors[0]
      default: continue
      }
    }
  }

  private func retry(until deadline: ContinuousClock.Instant, _ call: () -> Int) async throws -> Int {
    while ContinuousClock.now < deadline {
      let result = call()
      if result > 0 { return result }
      guard result == -EAGAIN else { throw StartFailure("the other process ended, or could not be executed") }
      try await Task.sleep(for: Self.pollInterval)
    }
    throw StartFailure("the other process did not answer in time")
  }
}
