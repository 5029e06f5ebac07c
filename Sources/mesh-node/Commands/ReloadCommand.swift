import Admin
import CLinux
import Glibc
import Nodes
import Primitives

extension Command {
  static let reload = Command(
    "reload", .operate, summary: "replace a node's process by the installed program, without dropping a connection",
    discussion: """
      The new process reads the cluster file and takes over the listeners; the old one serves its open connections until they end.
      When the new program cannot start or the disk is full, the node goes on with the one that it has, and this command fails.
      Under systemd: systemctl reload mesh-node
      """,
    options: [.value("drain", "TIME", "how long the old process may serve its open connections (default: 15m)")]
  ) { arguments in
    let client = try AdminClient(arguments)
    let request = ReloadRequest(drainSeconds: try arguments.duration("drain", default: ReloadLimits.drain).inSeconds)
    let reply: ReloadReply
    do {
      reply = try client.call(AdminAPI.reload, request, timeout: ReloadLimits.total)
    } catch let failure as AdminFailure where failure.code == .notFound {
      throw CommandFailure("node \(client.node) runs a version that cannot reload: restart it")
    }
    guard try await client.process(after: reply) == reply.process else {
      throw CommandFailure(
        "the new program did not start, and node \(client.node) runs the previous one again; its log says why")
    }
    try show(reply, as: arguments.format) { reply in
      ["node \(client.node) is process \(reply.process) now; process \(reply.previousProcess) ends with its last connection"]
    }
    return .done
  }
}

extension AdminClient {
  /// Waits until another process serves as this node.
  fileprivate func process(after reload: ReloadReply) async throws -> Int32 {
    let deadline = ContinuousClock.now + ReloadLimits.total
    let processes = [WatchedProcess(reload.previousProcess), WatchedProcess(reload.process)]
    while ContinuousClock.now < deadline, isListening {
      // systemd keeps the socket of a node that has died, and starts no other before this command has ended.
      let haveEnded = processes.allSatisfy(\.hasEnded)
      do {
        let answer = try call(AdminAPI.process, timeout: .seconds(3))
        if answer.process != reload.previousProcess, !answer.resuming { return answer.process }
      } catch let failure as AdminFailure where failure.code == .unavailable {
        throw failure
      } catch {
        if haveEnded { break }
      }
      try await Task.sleep(for: .milliseconds(50))
    }
    throw CommandFailure("node \(node) has not come back from the reload; its log says why")
  }
}

/// A process that is no child of this one.
private final class WatchedProcess {
  private let descriptor: Int32

  init(_ process: pid_t) { descriptor = cl_child_descriptor(process) }
  deinit { if descriptor >= 0 { close(descriptor) } }

  /// False also for one that was never seen, as from another namespace of process ids.
  var hasEnded: Bool {
    var entry = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    return poll(&entry, 1, 0) > 0
  }
}
