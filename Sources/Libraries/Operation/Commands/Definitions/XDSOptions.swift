import AdminProtocol
import Networking
import Primitives
import SnapshotModel

extension XDSLauncher.Options {
  /// nil without `--xds`.
  init?(_ arguments: Arguments, _ request: WorkloadRequest, nodeAddress: String, socket: String) throws {
    let kind = arguments.value("xds")
    if kind?.hasPrefix("envoy") != true, arguments.value("envoy") != nil || arguments.flag("xds-sotw") {
      throw UsageError("--envoy and --xds-sotw are for --xds envoy and --xds envoy-gateway")
    }
    if kind != "envoy", arguments.value("mesh-port") != nil { throw UsageError("--mesh-port is for --xds envoy") }
    guard let kind else { return nil }
    guard arguments.value("capture") == nil else {
      throw UsageError("--capture leads calls to the node, --xds past it: choose one")
    }
    let role = try Self.role(kind, arguments, nodeAddress: nodeAddress)
    let hasCommand = arguments.trailing?.isEmpty == false
    if role == .envoyGateway, hasCommand {
      throw UsageError("--xds envoy-gateway starts Envoy and no COMMAND: --envoy PROGRAM")
    }
    if role != .envoyGateway, !hasCommand { throw UsageError("--xds \(kind) is for the COMMAND that is started: -- COMMAND") }
    if role == .grpcServer { try Self.checkServer(request, nodeAddress: nodeAddress) }
    let envoy = arguments.allValues("envoy")
    self.init(role: role, envoy: envoy.isEmpty ? ["envoy"] : envoy, isDelta: !arguments.flag("xds-sotw"), socket: socket)
  }

  private static func role(_ kind: String, _ arguments: Arguments, nodeAddress: String) throws -> XDSRole {
    if let role = [XDSRole.grpcClient, .grpcServer, .envoyGateway].first(where: { $0.name == kind }) { return role }
    guard kind == "envoy" else { throw UsageError("--xds is grpc, grpc-server, envoy or envoy-gateway, not '\(kind)'") }
    let mesh = try freePort(arguments.port("mesh-port") ?? 0, on: IPAddress(nodeAddress) ?? .any)
    var outbound = mesh
    while outbound == mesh { outbound = try freePort(0, on: .any) }
    return .envoySidecar(meshPort: mesh, outboundPort: outbound)
  }

  /// Returns the wanted port, or any free one if `wanted` is 0. Throws if the port is in use.
  private static func freePort(_ wanted: UInt16, on address: IPAddress) throws -> UInt16 {
    let listener = try Listener(on: .ip(address, port: wanted))
    return listener.address.port ?? wanted
  }

  private static func checkServer(_ request: WorkloadRequest, nodeAddress: String) throws {
    guard request.protocol == "grpc" else { throw UsageError("--xds grpc-server needs --protocol grpc") }
    guard request.healthGRPC == nil, request.healthPath == nil else {
      throw UsageError(
        "the port of --xds grpc-server demands mutual TLS: check its health by TCP (the default) or --health-exec")
    }
    if request.address.flatMap({ IPAddress($0) })?.isLoopback == true, IPAddress(nodeAddress)?.isLoopback == false {
      throw UsageError("other hosts call a --xds grpc-server directly: give it an --address that they reach")
    }
  }
}
