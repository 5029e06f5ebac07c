import Distributed

/// The names under which actors are found on their node.
enum ActorNames {
  /// Leaves room for the number of a generated name.
  private static let typeNameBytesMax: Int = CallLimits.actorNameBytesMax - 24

  /// The name of the first actor of a type. The stub of a `@Resolvable` protocol stands for any type that conforms to it.
  static func wellKnown(_ type: any Any.Type) -> String {
    if let listed = type as? any MeshActor.Type { return listed.name }
    if type is any _DistributedActorStub.Type {
      return "$" + String(reflecting: type).prefix { $0 != "<" }.filter { $0 != "$" }
    }
    let qualified = FunctionSignature.withoutDecorations(String(reflecting: type)[...])
    let enclosing = FunctionSignature.splittingGenerics(qualified[...]).outside.split(separator: ".").dropFirst().dropLast()
    return String(decoding: (enclosing + ["\(type)"]).joined(separator: ".").utf8.prefix(typeNameBytesMax), as: UTF8.self)
  }

  static func name(of type: any Any.Type, instance: String?) throws(MeshError) -> String {
    let wellKnown = wellKnown(type)
    guard let instance else { return wellKnown }
    let full = "\(wellKnown)/\(instance)"
    guard full.utf8.count > CallLimits.actorNameBytesMax else { return full }
    throw MeshError(.invalid, "an actor's name has at most \(CallLimits.actorNameBytesMax) bytes, including '\(wellKnown)/'")
  }

  /// Splits `$Module.Greeter/english` into the protocol and what follows the name of a type. Nil for other names.
  static func byProtocol(_ name: String) -> (protocolName: Substring, suffix: Substring)? {
    guard name.hasPrefix("$") else { return nil }
    let protocolName = name.dropFirst().prefix { $0 != "/" }
    return (protocolName, name[protocolName.endIndex...])
  }
}
