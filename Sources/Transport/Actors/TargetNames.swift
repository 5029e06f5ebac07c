import Distributed
import Synchronization

/// Turns the compiler's identifier of a function that is called here into its name on the wire, once for each function.
///
/// Only identifiers of this program are demangled, never the bytes of a peer.
final class TargetNames: Sendable {
  private let known = Mutex<[String: String]>([:])

  func onWire(_ call: RemoteCallTarget, of actor: any Any.Type, types: TypeDigest) throws(MeshError) -> String {
    if let name = known.withLock({ $0[call.identifier] }) { return name }
    guard let actor = actor as? any MeshActor.Type else {
      throw MeshError(.unknownActor, "\(actor) cannot be called from another node; make it a MeshActor")
    }
    // The compiler turns the spaces of a name in backticks into no-break spaces.
    let function = String(call.description.split(separator: ".").last ?? "").replacing("\u{A0}", with: " ")
    let listed = actor.targets.filter { $0.function == function }
    guard let target = listed.first else {
      let remedy = "add MeshTarget(\"\(function)\") { … } to its targets, which are \(actor.targets.map(\.function))"
      throw MeshError(.unknownTarget, "\(actor) does not allow remote calls of \(function); \(remedy)")
    }
    guard listed.count == 1, target.types == types else {
      let remedy = "list it once, with the types of the function, and give each overload a name or labels of its own"
      throw MeshError(.unknownTarget, "\(actor).\(function) is listed as \(listed.map(\.signature)); \(remedy)")
    }
    let name = actor.wireName(of: target)
    known.withLock { $0[call.identifier] = name }
    return name
  }
}

/// The types of a function's arguments and result as one number, which tells overloads apart within this process.
struct TypeDigest: Equatable {
  private var value = 0

  mutating func add(_ type: any Any.Type) { value = value &* 1_000_003 &+ Int(bitPattern: ObjectIdentifier(type)) }
}
