import AdminProtocol
import Capture
import Networking
import NodeSetup
import Primitives

/// The options of `attach` that describe a workload, as a unit passes them on.
struct AttachOptions {
  /// The options of `run` that are not about starting a command.
  static let all = Command.run.options.filter { !["capture", "cgroup", "user", "stop-timeout", "forward"].contains($0.name) }

  /// The options that name the cluster file and the node.
  let place: [String]
  /// The options for `run`, including those in `place`.
  let run: [String]
  let request: WorkloadRequest
  /// Where the node connects to the application.
  let address: IPAddress
  let nodeAddress: IPAddress

  /// - Parameter defaults: options in the form `--name=value`. Each applies unless `arguments` has that option.
  init(_ arguments: Arguments, defaults: [String]) throws {
    let node = try AttachedNode(arguments)
    let given = Self.all.flatMap { option in
      arguments.flag(option.name) ? ["--\(option.name)"] : arguments.allValues(option.name).map { "--\(option.name)=\($0)" }
    }
    let named = Set(given.map { $0.prefix { $0 != "=" } })
    place = node.place
    run = place + defaults.filter { !named.contains($0.prefix { $0 != "=" }) } + given
    request = try WorkloadRequest(Arguments(run, for: .run))
    try Server.code.validate(request, nodeAddress: node.address)
    address = IPAddress(AddressForm.unbracketed(request.address ?? node.address)) ?? .any
    nodeAddress = IPAddress(node.address) ?? .any
  }
}
