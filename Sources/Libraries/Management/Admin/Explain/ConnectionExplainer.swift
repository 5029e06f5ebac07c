import AdminProtocol
import Membership
import MeshActors
import Networking
import Primitives
import SnapshotModel
import Traffic

/// Answers `explain` for an opaque connection: `tcp://db:5432`, and TLS that an application speaks itself.
struct ConnectionExplainer {
  let settings: NodeSettings
  let snapshots: SnapshotPublisher
  let outboundExplainer: @Sendable (LocalWorkload, MeshSnapshot) -> OutboundExplainer
  let callerPrincipals: CallerPrincipals
  let requestExplainer: RequestExplainer

  func explain(_ request: ExplainRequest, _ target: ExplainTarget, _ snapshot: MeshSnapshot) async throws -> ExplainAnswer {
    guard request.headers.isEmpty, request.token == nil else {
      throw AdminFailure.invalid(
        "the mesh sees only a connection to \(target.host):\(target.port), not its headers or tokens: ask without them")
    }
    guard !target.isUDP || request.gatewayPort != nil else {
      throw AdminFailure.invalid("a workload's own UDP does not pass the mesh; for a gateway, add --gateway PORT")
    }
    var target = target
    var explanation: Explanation
    let caller: ExplainCaller
    var entered: GatewayListener?
    if let port = request.gatewayPort {
      let (gateway, routes) = try await server(at: port, of: request.gatewayAddress, isUDP: target.isUDP, snapshot)
      entered = gateway
      explanation = Explanation(target.connection, atGatewayBy: routes, isUDP: target.isUDP, snapshot)
      caller = ExplainCaller(snapshot.localWorkloads[gateway.localWorkload])
      let call = target.call(from: nil, to: "", port: port)
      explanation.add([Explanation.Place("the gateway", gateway.access, TokenKeys(), call, at: 0)], isBeforeRoutes: true)
    } else {
      caller = try await ExplainCaller(request, snapshot, on: settings, principals: callerPrincipals)
      explanation = try await outboundExplainer(caller.sender, snapshot).route(request, &target)
      if request.caller != nil { explanation.add(caller: caller.words(snapshot)) }
    }
    var found = await requestExplainer.answer(request, target, explanation, from: caller, snapshot)
    if let entered { await requestExplainer.addState(of: entered, to: &found) }
    return found
  }

  private func server(at port: UInt16, of address: String?, isUDP: Bool, _ snapshot: MeshSnapshot) async throws -> (
    GatewayListener, [TCPRoute]
  ) {
    for gateway in snapshot.gateways(on: port, at: address, hosts: settings.hosts.all, isUDP: isUDP) {
      if case .udp(let routes) = gateway.role { return (gateway, routes) }
      if case .tcp(let routes) = gateway.role { return (gateway, routes) }
    }
    throw await snapshots.gatewayFailure(
      "node \(settings.name) opens no gateway port \(port) of protocol \(isUDP ? "UDP" : "TCP"); "
        + "try --node, or see: mesh-node config listeners",
      at: port)
  }
}

extension ExplainTarget {
  /// The connection that a client would open.
  var connection: TCPRequest {
    let name = AddressForm.unbracketed(host[...])
    let address = IPAddress(name)?.unmapped
    return TCPRequest(
      host: Array((address?.description ?? name).utf8), port: port, address: address?.bytes ?? [],
      serverName: isHTTPS ? Array(name.utf8) : nil)
  }
}
