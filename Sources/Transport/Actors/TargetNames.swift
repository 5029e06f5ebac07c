import Distributed
import Synchronization

/// Turns the compiler's identifier of a function that is called here into its name on the wire, once for each function.
///
/// Only identifiers of this program are demangled, never the bytes of a peer.
final class TargetNames: Sendable {
  private let known = Mutex<[String: String]>([:])

  func onWire(_ call: RemoteCallTarget, of actor: any Any.Type, _ invocation: MeshInvocationEncoder) throws(MeshError) -> String
  {
    let isGeneric = !invocation.substitutions.isEmpty
    if !isGeneric, let name = known.withLock({ $0[call.identifier] }) { return name }
    guard let actor = actor as? any MeshActor.Type else {
      guard call.identifier.utf8.count > CallLimits.targetBytesMax else { return call.identifier }
      throw MeshError(.invalid, "the compiler's name of \(call) has more than \(CallLimits.targetBytesMax) bytes")
    }
    guard !isGeneric else {
      let remedy = "call those on an actor that is no MeshActor"
      throw MeshError(.invalid, "a table lists no generic function, nor one in an extension of a protocol; \(remedy)")
    }
    let function = Self.function(call)
    let listed = actor.targets.filter { $0.function == function }
    guard let target = listed.first else {
      let remedy = "add MeshTarget(\"\(function)\") { … } to its targets, which are \(actor.targets.map(\.function))"
      throw MeshError(.unknownTarget, "\(actor) does not allow remote calls of \(function); \(remedy)")
    }
    guard listed.count == 1, target.types == invocation.types else {
      let remedy = "list it once, with the types of the function, and give each overload a name or labels of its own"
      throw MeshError(.unknownTarget, "\(actor).\(function) is listed as \(listed.map(\.signature)); \(remedy)")
    }
    let name = actor.wireName(of: target)
    known.withLock { $0[call.identifier] = name }
    return name
  }

  /// The function's name with its labels. The compiler turns the spaces of a name in backticks into no-break spaces.
  static func function(_ call: RemoteCallTarget) -> String {
    String(call.description.split(separator: ".").last ?? "").replacing("\u{A0}", with: " ")
  }
}

/// The types of a function's arguments and result as one number, which tells overloads apart within this process.
struct TypeDigest: Equatable {
  private var value = 0

  mutating func add(_ type: any Any.Type) { value = value &* 1_000_003 &+ Int(bitPattern: ObjectIdentifier(type)) }
}
