import Admin
import AdminProtocol
import Cluster
import Commands
import Dispatch
import Glibc
import Networking
import NodeSetup
import Nodes
import Primitives

/// `mesh-node start`: runs a node in this process.
enum StartCommand {
  static func run(_ arguments: Arguments) async throws -> ExitStatus {
    let predecessor = Predecessor()
    guard await ServiceStart.pauseAfterFailure({ Signals.pending() }) else { return .done }
    do { return try await runNode(arguments, replacing: predecessor) } catch {
      let reason = (error as? UsageError)?.message ?? "\(error)"
      await predecessor?.report(failure: reason)
      guard predecessor == nil, ServiceStart.isUnderSystemd else { throw error }
      ServiceStart.show(reason)
      guard (error as? StartFailure)?.isFinal == true else {
        ServiceStart.noteFailure(reason)
        throw error
      }
      Terminal.error(reason)
      return .needsOperator
    }
  }

  private static func runNode(_ arguments: Arguments, replacing predecessor: Predecessor?) async throws -> ExitStatus {
    let token: String? = try TokenStart.text(arguments)
    let guest: GuestStart? = try token.flatMap { try GuestStart($0) }
    let joining: TokenStart? = guest == nil ? try token.map { try TokenStart($0) } : nil
    try guest?.prepare(arguments)
    try joining?.writeClusterFile(arguments)
    let file = try ClusterFile.load(arguments)
    let node = try file.chosenNode(arguments)
    // Only warn, since an error would keep a node down whose unit still has the options of its first start.
    if let conflict = NodeOptions(arguments).conflict(with: node, in: file) { Terminal.warn(conflict) }
    let cores = UInt64(max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN))))
    let drain = try arguments.duration("drain")
    var options = StartOptions(
      workers: Int(try arguments.number("threads", in: 1...256) ?? cores),
      drain: drain, logFile: arguments.value("log"),
      token: joining?.token, rejoins: arguments.flag("rejoin"))
    if guest != nil { options.siteToken = token }
    // Omit the join options from the reload command, since they apply to one start only.
    let lasting = ["drain", "log", "threads"].compactMap { name in arguments.value(name).map { "--\(name)=\($0)" } }
    options.reloadCommand = [ProgramArguments.all[0], "start", "--config", file.path, "--node", node.name.string] + lasting
    if predecessor == nil, let user = file.userInsteadOfRoot(of: node, logFile: options.logFile) {
      try user.startNode(options.reloadCommand.dropFirst() + (options.rejoins ? ["--rejoin"] : []), token: token)
    }
    do {
      try await NodeProcess.run(
        file: file, node: node, options: options, replacing: predecessor, askSuccessor: AdminClient(of: node, in: file).follow,
        signals: Signals.descriptor
      ) {
        Signals.pending()
      }
    } catch let error as Departed {
      Terminal.errorLine(error.description)
      // systemd counts a service that ends before it was ready as failed, whatever its exit code.
      ServiceManager.notify("READY=1")
      return .departed
    } catch {
      guard (error as? StartFailure)?.isFinal != true, let advice = file.adviceOnOwner(of: node) else { throw error }
      throw CommandFailure("\(error)\n\(advice)")
    }
    return .done
  }
}

extension AdminClient {
  /// Runs on its own thread, since the call is a long poll.
  fileprivate func follow(_ report: ReplacedReport, timeout: Duration) async throws -> ReplacedUpdate {
    try await withCheckedThrowingContinuation { continuation in
      DispatchQueue.global().async {
        continuation.resume(with: Result { try call(AdminAPI.followReload, report, timeout: timeout) })
      }
    }
  }
}
