import MeshObjects

extension ClusterFile.Node {
  /// The entries of `gateways`, plus the default gateway if `gateway` is set and no entry has its name.
  public var allGateways: [GatewayDefinition] {
    let isNamed = gateways.contains { $0.key == GatewayDefinition.nodeDefault.key }
    return gateways + (gateway && !isNamed ? [.nodeDefault] : [])
  }

  static func gateways(of object: inout ClusterFileObject, path: String) throws(ClusterFileError) -> [GatewayDefinition] {
    guard try object.optionalObject("gateways") != nil else { return [] }
    let items = try object.list("gateways")
    guard items.count < GatewayLimits.gatewaysMax else {
      throw object.problem("gateways", "a node has fewer than \(GatewayLimits.gatewaysMax)")
    }
    var gateways: [GatewayDefinition] = []
    for item in items { gateways.append(try definition(item, path: path, after: gateways)) }
    return gateways
  }

  private static func definition(
    _ item: YAMLNode, path: String, after others: [GatewayDefinition]
  ) throws(ClusterFileError) -> GatewayDefinition {
    var object = try ClusterFileObject(item, path: path, what: "a gateway")
    let gateway = GatewayDefinition(
      name: try object.string("name"), namespace: try object.optionalString("namespace"),
      serviceAccount: try object.optionalString("serviceAccount"), labels: try object.optionalStringMap("labels") ?? [:],
      addresses: try object.optionalStrings("addresses") ?? [], ports: try ports(of: &object))
    try object.finish()
    do throws(GatewayDefinition.Problem) { try gateway.validate() } catch { throw object.problem(error.field, error.reason) }
    if others.contains(where: { $0.key == gateway.key }) {
      throw object.problem("name", "the node has a gateway \(gateway.key) already")
    }
    return gateway
  }

  private static func ports(of object: inout ClusterFileObject) throws(ClusterFileError) -> [GatewayDefinition.Port]? {
    guard try object.optionalObject("ports") != nil else { return nil }
    var ports: [GatewayDefinition.Port] = []
    for item in try object.list("ports") {
      let text =
        switch item.value {
        case .int(let number): "\(number)"
        case .string(let text): text
        default: ""
        }
      guard let port = GatewayDefinition.Port(parsing: text) else {
        throw object.problem("ports", #"must be a list of ports such as 80, or "80:8080" with the port that is opened"#)
      }
      ports.append(port)
    }
    return ports
  }
}
