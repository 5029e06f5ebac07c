import NodeSetup
import Primitives

/// The options that describe a new node. Once the node has a cluster file, the file takes precedence.
public struct NodeOptions {
  private let arguments: Arguments

  public init(_ arguments: Arguments) { self.arguments = arguments }

  /// Names the options that the file contradicts, and how to get their effect.
  public func conflict(with node: ClusterFile.Node, in file: ClusterFile) -> String? {
    let name = differing("node", from: node.name.string)
    var options = [
      name,
      differing("address", from: node.publicAddress ?? node.address, as: AddressForm.canonical),
      differing("listen", from: node.address, as: AddressForm.canonical),
      differing("second-address", from: node.secondAddress, as: AddressForm.canonical),
      differing("locality", from: node.locality),
    ].compactMap(\.self)
    // The cluster knows a node by its name, and would refuse one that was renamed in the file.
    let change =
      name == nil
      ? "To change the node, edit its entry in that file and restart it."
      : "For another name, run mesh-node node leave here and mesh-node node forget \(node.name) on a member, then join again."
    var advice = options.isEmpty ? [] : [change]
    if arguments.flag("gateway"), !node.gateway {
      options.append("--gateway")
      advice.append("Leave out --gateway. To add a gateway, run: mesh-node gateway add istio-ingressgateway")
    }
    guard !options.isEmpty else { return nil }
    let finding =
      "\(options.joined(separator: " ")) cannot take effect, because \(file.path) already describes node \(node.name)"
    return ([finding] + advice).joined(separator: "\n")
  }

  func differ(from file: ClusterFile) -> Bool { conflict(with: file.nodeOfThisHost, in: file) != nil }

  func requireAgreement(with file: ClusterFile) throws(CommandFailure) {
    if let conflict = conflict(with: file.nodeOfThisHost, in: file) { throw CommandFailure(conflict) }
  }

  private func differing(_ option: String, from written: String?, as normal: (String) -> String = { $0 }) -> String? {
    arguments.value(option).flatMap { normal($0) == written ? nil : "--\(option) \($0)" }
  }
}
