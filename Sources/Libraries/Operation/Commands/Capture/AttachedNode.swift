import NodeSetup

/// The node that an attachment belongs to.
struct AttachedNode {
  /// The options that name the cluster file and the node.
  private(set) var place: [String] = []
  private(set) var address: String = "127.0.0.1"
  private(set) var client: AdminClient = AdminClient(node: "", socketPath: "/dev/null")
  /// Why the cluster file cannot be used. The client then reaches no node.
  private(set) var failure: String?
  private let arguments: Arguments

  /// The unit that follows containers has to close their ports at boot, so only that unit goes on without a cluster file.
  init(_ arguments: Arguments) throws {
    self.arguments = arguments
    do { try read() } catch {
      guard arguments.flag("foreground"), arguments.value("engine-socket") != nil, let path = arguments.value("config"),
        let name = arguments.value("node")
      else { throw error }
      place = ["--config=\(path)", "--node=\(name)"]
      failure = (error as? CommandFailure)?.message ?? (error as? UsageError)?.message ?? "\(error)"
    }
  }

  mutating func retryAfterFailure() {
    if failure != nil { try? read() }
  }

  private mutating func read() throws {
    let file = try ClusterFile.load(arguments)
    let path = try existingPath(file.path)
    let node = try file.chosenNode(arguments)
    place = ["--config=\(path)", "--node=\(node.name)"]
    address = node.address
    client = AdminClient(of: node, in: file)
    failure = nil
  }
}
