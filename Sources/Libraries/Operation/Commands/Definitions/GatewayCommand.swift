import AdminProtocol
import MeshObjects
import Primitives
import SnapshotModel

extension Command {
  static let gateway = Command(
    "gateway", .traffic, scope: .cluster, summary: "list, add and remove gateways",
    discussion: "Without a subcommand, it lists the gateways.",
    subcommands: [
      Subcommand(
        name: "list", scope: .cluster, isDefault: true, summary: "list the gateways of all nodes",
        examples: ["mesh-node gateway list"], options: ["namespace", "all-namespaces"]),
      Subcommand(
        name: "add", scope: .node, operands: "[NAME]", summary: "start a gateway on this node, or change it",
        discussion: """
          The node keeps the gateway across restarts. The gateway gets a service of its name, and the labels app=NAME and
          istio=NAME (without the prefix istio-).
          """,
        examples: [
          "sudo mesh-node gateway add istio-ingressgateway --port 80:8080",
          "sudo mesh-node gateway add --for shop -n shop",
        ], options: ["namespace", "for", "label", "service-account", "address", "port"]),
      Subcommand(
        name: "remove", scope: .node, operands: "[NAME]", summary: "stop a gateway that was added on this node",
        discussion: """
          With --for, on a node that has no such gateway, it gives up that Gateway's gateways that are down, as on a lost host.
          Once a Gateway has none left, the default gateways serve it.
          """,
        examples: ["sudo mesh-node gateway remove istio-ingressgateway"], options: ["namespace", "for"]),
      Subcommand(
        name: "adopt", scope: .cluster, operands: "CLASS ...",
        summary: "serve the Gateways and Ingresses of another controller's class",
        examples: ["mesh-node gateway adopt nginx"]),
      Subcommand(
        name: "release", scope: .cluster, operands: "CLASS ...", summary: "stop serving an adopted class",
        examples: ["mesh-node gateway release nginx"]),
    ],
    options: [
      .value(
        "namespace", short: "n", "NAMESPACE", "the gateway's namespace (default: istio-system; with --for: default; list: all)"),
      .flag("all-namespaces", short: "A", "list the gateways of all namespaces, which is the default"),
      .value(
        "for", "GATEWAY",
        "serve only this Gateway of the Gateway API, with the name, service account and labels that it asks for"),
      .value("label", "KEY=VALUE", "a further label; repeatable"),
      .value("service-account", "NAME", "the service account in its identity (default: the name that Istio uses)"),
      .value("address", "IP", "listen at this address of the host (default: the node's); repeatable"),
      .value("port", "PORT[:TARGET]", "a port of its service, and the port opened for it (default: 80, 443); repeatable"),
    ]
  ) { arguments in
    let operands = Array(arguments.operands.dropFirst())
    switch arguments.operands.first ?? "list" {
    case "list" where operands.isEmpty: return try GatewayCommand(arguments).list()
    case "add" where operands.count <= 1: return try GatewayCommand(arguments).add(operands.first)
    case "remove" where operands.count <= 1: return try await GatewayCommand(arguments).remove(operands.first)
    case "adopt" where !operands.isEmpty: return try GatewayCommand(arguments).change(classes: operands, adopts: true)
    case "release" where !operands.isEmpty: return try GatewayCommand(arguments).change(classes: operands, adopts: false)
    default: throw UsageError("expected gateway list, add NAME, remove NAME, adopt CLASS or release CLASS")
    }
  }
}

private struct GatewayCommand {
  private let arguments: Arguments
  private let format: OutputFormat
  private let client: AdminClient

  init(_ arguments: Arguments) throws {
    self.arguments = arguments
    format = try arguments.format
    client = try AdminClient(arguments)
  }

  func list() throws -> ExitStatus {
    let namespace = arguments.namespaceFilter
    try show(client.call(AdminAPI.gateways).filter { namespace == nil || $0.namespace == namespace }, as: format) { gateways in
      var table = Table("GATEWAY", "NAMESPACE", "NODE", "ADDRESSES", "HEALTH", "LABELS", states: [4])
      for gateway in gateways {
        table.row(
          gateway.name, gateway.namespace, gateway.node, gateway.addresses.joined(separator: ","), gateway.health,
          gateway.labels.map { "\($0.key)=\($0.value)" }.sorted().joined(separator: ","))
      }
      return table.isEmpty ? ["No gateways. Add one with: mesh-node gateway add NAME"] : table.lines
    }
    return .done
  }

  func add(_ name: String?) throws -> ExitStatus {
    let reply = try client.call(AdminAPI.addGateway, definition(name, like: requestedByGateway()), timeout: .seconds(30))
    try show(reply, as: format) { reply in
      [reply.message + (reply.open.isEmpty ? "; it has no port open yet" : " at \(reply.open.joined(separator: ", "))")]
    }
    for problem in reply.problems { Terminal.errorLine(Terminal.clean(problem)) }
    return reply.problems.isEmpty ? .done : .failed
  }

  func remove(_ name: String?) async throws -> ExitStatus {
    let gateway = try definition(name ?? runningName(), like: nil)
    let reply = try client.call(
      AdminAPI.removeGateway, RemoveGatewayRequest(name: gateway.key, gateway: servedKey?.name), timeout: .seconds(30))
    try show(reply, as: format)
    let remains = try client.call(AdminAPI.gateways).contains { $0.name == gateway.name && $0.namespace == gateway.namespace }
    if !remains, let warning = await client.forgetDetached(gateway.name, in: gateway.namespace) { Terminal.errorLine(warning) }
    return .done
  }

  /// The Gateway that `--for` names.
  private var servedKey: ObjectKey? {
    arguments.value("for").map {
      ObjectKey(kind: .kubernetesGateway, namespace: arguments.namespace, name: $0)
    }
  }

  /// The gateway workload requested by the Gateway named in `--for`; nil if there is no such Gateway.
  private func requestedByGateway() throws -> GatewayDefinition? {
    guard let key = servedKey else { return nil }
    let stored = try ["gtw", "gatewayclass"].flatMap { try client.objects("kind=\($0)&form=yaml") }
    let parameters = try client.objects("kind=configmap&form=yaml").filter { $0.namespace == key.namespace }
    // The objects without a namespace are the GatewayClasses.
    let gatewayAndClasses = stored.filter { $0.namespace.isEmpty || $0.name == key.name }
    let objects = (gatewayAndClasses + parameters).flatMap {
      ChangeSet([ConfigSource(name: $0.name, text: $0.yaml)]).objects
    }
    return GatewayDefinition(for: key, among: objects)
  }

  /// The name of the gateway running for `--for`. The Gateway may since have been deleted, or ask for another name.
  private func runningName() throws -> String? {
    guard let key = servedKey else { return nil }
    let names = try client.call(AdminAPI.gateways).filter {
      $0.node == "\(client.node)" && $0.namespace == key.namespace && $0.labels[GatewayLabels.gatewayName] == key.name
    }.map(\.name)
    return names.count == 1 ? names[0] : nil
  }

  /// The gateway that the options describe. What they leave open is taken from `asked`, which the Gateway of `--for` requests.
  private func definition(_ name: String?, like asked: GatewayDefinition?) throws -> GatewayDefinition {
    let served = arguments.value("for")
    guard let name = name ?? asked?.name ?? served.map(GatewayDefinition.name(forGateway:)) else {
      throw UsageError("specify the gateway, or its Gateway with --for")
    }
    var labels = asked?.labels ?? [:]
    for text in arguments.allValues("label") {
      guard let separator = text.firstIndex(of: "=") else { throw UsageError("--label is KEY=VALUE, not '\(text)'") }
      labels[String(text[..<separator])] = String(text[text.index(after: separator)...])
    }
    if let served { labels[GatewayLabels.gatewayName] = served }
    let ports = try arguments.allValues("port").map { text in
      guard let port = GatewayDefinition.Port(parsing: text) else {
        throw UsageError("--port is PORT or PORT:TARGET, such as 80:8080, not '\(text)'")
      }
      return port
    }
    let namespace = arguments.value("namespace") ?? (served == nil ? nil : "default")
    return GatewayDefinition(
      name: name, namespace: namespace,
      serviceAccount: arguments.value("service-account") ?? asked?.serviceAccount, labels: labels,
      addresses: arguments.allValues("address"),
      ports: ports.isEmpty ? asked?.ports : ports)
  }

  func change(classes: [String], adopts: Bool) throws -> ExitStatus {
    for name in classes where !AdoptedClasses.isClassName(name) { throw UsageError("'\(name)' is not the name of a class") }
    let key = AdoptedClasses.key
    let stored = try client.objects("kind=configmap&namespace=\(key.namespace)&name=\(key.name)&form=yaml&consistent=true")
    var adopted = AdoptedClasses(ChangeSet(stored.map { ConfigSource(name: key.name, text: $0.yaml) }).objects.first)
    adopted.names = adopted.names.filter(AdoptedClasses.isClassName)
    if adopts { adopted.names.formUnion(classes) } else { adopted.names.subtract(classes) }
    let report = try client.apply([ConfigSource(name: key.name, text: adopted.yaml)], in: key.namespace, within: .seconds(30))
    return try conclude(report, as: format, dryRun: false, waited: true)
  }
}
