/// A copy of a call's named attributes that outlives the call. It excludes labels and arbitrary headers.
public struct RecordedAttributes: CallAttributes {
  private var commands: [CommandOperator: [UInt8]] = [:]
  private var facts: [CallFact: AttributeValue] = [:]

  public init(_ call: any CallAttributes) {
    facts[.isInbound] = call.value(of: .isInbound)
    for (node, _) in AttributeNames.attributes.values {
      if case .fact(let fact) = node { facts[fact] = call.value(of: fact) }
      if case .command(let command, _) = node, commands[command] == nil {
        call.append(command, to: &commands[command, default: []])
      }
    }
  }

  public func value(of fact: CallFact) -> AttributeValue { facts[fact] ?? .missing }
  public func append(_ command: CommandOperator, to out: inout [UInt8]) { out += commands[command] ?? [] }
}
