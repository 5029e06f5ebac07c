import FeatureSupport
import MeshActors
import Networking
import Proxy
import Transport

/// Lets the proxy ask other nodes who listens at the undeclared ports of their hosts.
struct PortOwnerQuestions: NodeComponent {
  let owners: RemotePortOwners
  let system: SocketActorSystem

  func run() async {
    owners.use { [weak system] node, address, timeout, then in
      guard let system else { return then(nil) }
      Task {
        let owner = try? await RemoteCall.with(timeout: timeout) {
          try await ProxyActor.on(node, using: system).portOwner(at: "\(address)")
        }
        then(owner)
      }
    }
  }
}
