/// Collects deduplicated migration steps. If several gateways need the same port, all but the first need their own address.
struct MigrationSteps {
  private var steps: [(step: MigrationVerdict.Step, gateway: String?)] = []
  /// The ports of each gateway that listens on its node's address, keyed by gateway.
  private var ports: [String: Set<UInt16>] = [:]

  var all: [MigrationVerdict.Step] {
    // The default gateway keeps the node's address.
    var owners: [UInt16: String] = [:]
    for port in ports[GatewayDefinition.nodeDefault.key] ?? [] { owners[port] = GatewayDefinition.nodeDefault.key }
    var result: [MigrationVerdict.Step] = []
    for (step, gateway) in steps {
      let wanted = gateway.flatMap { ports[$0] } ?? []
      let taken = wanted.filter { owners[$0] != nil && owners[$0] != gateway }
      if let port = taken.min(), let owner = owners[port] {
        result.append(
          MigrationVerdict.Step(
            reason: "\(step.reason); on a node with \(owner), which has port \(port), it needs an address of its own",
            command: step.command.map { $0 + " --address ADDRESS" }))
      } else {
        for port in wanted { owners[port] = gateway }
        result.append(step)
      }
    }
    return result
  }

  mutating func note(_ reason: String, command: String?) {
    add(MigrationVerdict.Step(reason: reason, command: command), gateway: nil)
  }

  /// Suggests no command for an invalid definition, because users paste these commands.
  mutating func note(_ reason: String, _ gateway: GatewayDefinition, opening wanted: [UInt16]) {
    let command: String? = (try? gateway.validate()).map { gateway.command }
    if command != nil, gateway.addresses.isEmpty { ports[gateway.key, default: []].formUnion(wanted) }
    add(MigrationVerdict.Step(reason: reason, command: command), gateway: gateway.key)
  }

  mutating func noteDefaultGateway(opening wanted: [UInt16]) {
    ports[GatewayDefinition.nodeDefault.key, default: []].formUnion(wanted)
    note("set \"gateway\": true for a node in the cluster file", command: nil)
  }

  private mutating func add(_ step: MigrationVerdict.Step, gateway: String?) {
    let isKnown = steps.contains { $0.step.reason == step.reason || (step.command != nil && $0.step.command == step.command) }
    if !isKnown { steps.append((step, gateway)) }
  }
}
