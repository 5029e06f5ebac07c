/// One host of a listener, or of a server of Istio's Gateway.
struct HostListener {
  /// The listener name for a removed host, which stays reserved so that no wildcard serves it.
  static let closedName: String = "closed"

  let name: String
  let `protocol`: String
  let port: UInt16
  let host: String

  static func all(of owner: MeshObject) -> [HostListener] {
    switch owner.spec {
    case .kubernetesGateway(let gateway):
      gateway.listeners.map { HostListener(name: $0.name, protocol: $0.protocol, port: $0.port, host: $0.hostname ?? "*") }
    case .gateway(let gateway):
      gateway.servers.flatMap { server in
        server.bareHosts.map {
          HostListener(name: server.portName, protocol: server.protocol.rawValue, port: server.port, host: $0)
        }
      }
    default: []
    }
  }

  func tree(tls: YAMLNode? = nil) -> YAMLNode {
    YAMLNode.map([
      ("name", .text(name)), ("hostname", .text(host)), ("port", .number(Int(port))), ("protocol", .text(`protocol`)),
    ])
    .setting("tls", to: tls)
  }
}
