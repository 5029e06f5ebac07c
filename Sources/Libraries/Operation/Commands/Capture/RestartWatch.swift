import AdminProtocol

/// Waits until a program that has just been attached works as it did before.
struct RestartWatch {
  /// What the program still lacks, as a phrase to follow its name in a message.
  enum Lack {
    case awaited(String)
    /// Something is missing, but possibly for a harmless reason.
    case doubtful(String)
    case final(String)
  }

  static let usualTimeout: Duration = .seconds(120)
  private static let doubtTimeout: Duration = .seconds(15)
  /// Each poll reads the kernel's whole connection table.
  private static let interval: Duration = .milliseconds(400)

  let program: String
  /// The arguments for `detach` that undo the attachment.
  let undo: String
  let timeout: Duration

  func wait(while look: () throws -> Lack?) async throws {
    let began = ContinuousClock.now
    var lastAwaited = Duration.zero
    var nextNote = Duration.seconds(2)
    while let lack = try look() {
      let waited = ContinuousClock.now - began
      let words: String
      switch lack {
      case .final(let text): throw failure(text)
      case .awaited(let text):
        guard waited < timeout else { throw failure("\(text) after \(timeout.components.seconds) s") }
        lastAwaited = waited
        words = text
      case .doubtful(let text):
        guard waited < min(timeout, lastAwaited + Self.doubtTimeout) else {
          return Terminal.warn("\(program) \(text); if it needs that, this undoes the attachment: mesh-node detach \(undo)")
        }
        words = text
      }
      if waited >= nextNote {
        Terminal.errorLine("  \(program) \(words) after \(waited.components.seconds) s; waiting …")
        nextNote = waited + .seconds(10)
      }
      try await Task.sleep(for: Self.interval)
    }
  }

  func failure(_ lack: String) -> CommandFailure {
    CommandFailure("\(program) is attached, but \(lack)\nsee its log; this undoes the attachment: mesh-node detach \(undo)")
  }
}

extension AdminClient {
  /// nil when the chosen workload of this node is healthy.
  func lackOfHealth(where isChosen: (WorkloadInfo) -> Bool) -> RestartWatch.Lack? {
    func workload(_ query: String) -> WorkloadInfo? {
      try? call(AdminAPI.workloads, query: query).first { $0.node == node && isChosen($0) }
    }
    guard let health = workload("")?.health else { return .awaited("is not registered") }
    if health == "healthy" { return nil }
    return .awaited("is not healthy" + (workload("reasons=true")?.reason.map { " (\(Terminal.clean($0)))" } ?? ""))
  }
}
