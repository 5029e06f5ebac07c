import AdminProtocol
import Cluster
import Glibc
import Networking
import NodeSetup
import Primitives

extension Command {
  static let reload = Command(
    "reload", .run, scope: .node, summary: "restart a node's process without dropping connections",
    discussion: """
      Starts the installed program as a new process, which reads the cluster file again and takes over the listeners. The old
      process serves its open connections until they end, and follows changes of policies meanwhile. If the new program cannot
      start or the disk is full, the old process keeps running and this command fails.

      After a security fix, use --drain to end all earlier processes and their connections. Under systemd, use: systemctl reload
      mesh-node
      """,
    examples: ["mesh-node node reload", "mesh-node node reload --drain 10m --dry-run"],
    options: [
      .value("drain", "TIME", "end the connections of all earlier processes after this time (default: never)"),
      .flag("dry-run", "only say whose connections the reload would cut"),
    ]
  ) { arguments in
    let client = try AdminClient(arguments)
    let drain = try arguments.duration("drain")
    let request = ReloadRequest(drainSeconds: drain?.inSeconds)
    try client.awaitAnswer()
    let cuts = (try? client.call(AdminAPI.status, timeout: .seconds(3))).map { reloadCuts($0, drain: drain) } ?? []
    if arguments.flag("dry-run") {
      try show(["cuts": cuts], as: arguments.format) { _ in cuts.isEmpty ? ["a reload would cut no connection"] : cuts }
      return .done
    }
    for cut in cuts { Terminal.warn(cut) }
    let reply = try client.call(AdminAPI.reload, request, timeout: ReloadLimits.total)
    guard try await client.process(after: reply) == reply.process else {
      throw CommandFailure(
        "the new program did not start, and node \(client.node) runs the previous one again; its log says why")
    }
    try show(reply, as: arguments.format) { reply in
      [
        "node \(client.node) is process \(reply.process) now; process \(reply.previousProcess) ends with its last connection"
          + (drain.map { ", at the latest in \(age($0.inSeconds))" } ?? "")
      ] + (logsToTerminal(reply.process) ? ["Ctrl-C in its terminal will no longer reach it; to end it: mesh-node stop"] : [])
    }
    return .done
  }
}

/// Whether the process logs to a terminal, which the shell takes back when the process that it started exits.
private func logsToTerminal(_ process: some BinaryInteger) -> Bool {
  guard let resolved = resolvedPath("/proc/\(process)/fd/2") else { return false }
  return ["/dev/pts/", "/dev/tty"].contains(where: resolved.hasPrefix)
}

/// The connections that a reload would end.
private func reloadCuts(_ status: NodeStatus, drain: Duration?) -> [String] {
  let replaced = status.replacedProcesses
  if let drain {
    let time = age(drain.inSeconds)
    return replaced.map { "\($0.words) ends within \(time)" } + ["connections that are open now end within \(time)"]
  }
  // A node keeps only its newest replaced processes, and the present process will be one of them.
  return replaced.dropLast(Server.code.replacedProcessesMax - 1).map {
    "\($0.words) ends if the present process keeps a connection: a node keeps \(Server.code.replacedProcessesMax) replaced ones"
  }
}

extension ReplacedProcessInfo {
  var words: String {
    let open = connections.map { ", \($0) \($0 == 1 ? "connection" : "connections")" } ?? ""
    return
      "process \(process) (\(version.map { "version \($0)" } ?? "an earlier version"), replaced \(age(ageSeconds)) ago\(open))"
  }
}

extension AdminClient {
  /// Waits until another process serves as this node.
  fileprivate func process(after reload: ReloadReply) async throws -> Int32 {
    let deadline = ContinuousClock.now + ReloadLimits.total
    let processes = [WatchedProcess(reload.previousProcess), WatchedProcess(reload.process)]
    while ContinuousClock.now < deadline, isListening {
      // Check the PIDs: systemd keeps a dead node's socket open, and does not restart it until this command exits.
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
