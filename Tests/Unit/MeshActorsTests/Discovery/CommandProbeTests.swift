import Glibc
import Networking
import Primitives
import TestSupport
import Testing

@testable import MeshActors

/// Kubernetes, `exec` probes: the exit code decides.
@Suite struct CommandProbeTests {
  private func probe(_ arguments: [String], within limit: Duration = testTimeout) async throws -> HealthVerdict {
    let loop = try EventLoop(name: "probe")
    try loop.start()
    defer { loop.stop() }
    var check = HealthCheck(.command(arguments))
    check.timeout = limit
    return await HealthProbe.probe(try SocketAddress(parsing: "127.0.0.1:1"), check, on: loop)
  }

  @Test func `exit code 0 is healthy, and another is not, with the last line that was written`() async throws {
    #expect(try await probe(["true"]) == .healthy)
    #expect(try await probe(["false"]) == .unhealthy("exit code 1"))
    #expect(
      try await probe(["sh", "-c", "echo first; echo database is away >&2; exit 3"])
        == .unhealthy("exit code 3: database is away"))
    #expect(try await probe(["sh", "-c", "kill -9 $$"]) == .unhealthy("signal 9"))
  }

  @Test func `arguments reach the command as they are`() async throws {
    #expect(try await probe(["test", "two words; $HOME", "=", "two words; $HOME"]) == .healthy)
  }

  @Test func `a command that does not exist is unhealthy`() async throws {
    guard case .unhealthy(let reason) = try await probe(["/nowhere/no-such-command"]) else {
      Issue.record("healthy")
      return
    }
    #expect(reason.contains("/nowhere/no-such-command"))
  }

  @Test func `a command that takes too long is killed with all that it has started`() async throws {
    let mark = "/tmp/mesh-probe-\(getpid())-\(UInt64.random(in: .min ... .max))"
    let script = "sleep 300 & echo $! > \(mark); wait"
    defer { unlink(mark) }
    let (verdict, child) = try await withGrowingLimit(for: "the shell to start its child", fromMilliseconds: 200) {
      limit -> (HealthVerdict, Int32)? in
      let verdict = try await probe(["sh", "-c", script], within: .milliseconds(limit))
      guard let child = Int32(text(of: mark).dropLast()) else { return nil }
      return (verdict, child)
    }
    guard case .unhealthy(let reason) = verdict else {
      Issue.record("healthy")
      return
    }
    #expect(reason.hasPrefix("the command took longer than"))
    try #require(child > 1)
    // Init takes in what is left of it.
    try await eventually("the command's child to end") { !Self.isRunning(child) }
  }

  @Test func `a command that writes without end gets its verdict`() async throws {
    #expect(try await probe(["yes"], within: .milliseconds(100)) == .unhealthy("the command took longer than 0.1 seconds"))
  }

  /// Whether a process is there that is no zombie.
  private static func isRunning(_ pid: Int32) -> Bool {
    guard let file = fopen("/proc/\(pid)/stat", "r") else { return false }
    defer { fclose(file) }
    var line = [CChar](repeating: 0, count: 512)
    guard fgets(&line, Int32(line.count), file) != nil else { return false }
    let text = String(decoding: line.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    return !(text.split(separator: ")").last?.hasPrefix(" Z") ?? true)
  }

  @Test func `output without end takes no memory, and what outlives the command ends with it`() async throws {
    #expect(try await probe(["sh", "-c", "yes | head -c 3000000; sleep 200 & exit 0"]) == .healthy)
  }
}
