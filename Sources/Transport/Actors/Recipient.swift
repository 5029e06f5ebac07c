import Distributed
import Primitives
import Synchronization

/// A local actor as remote calls see it: its mailbox, the targets of its type, and how to run one of them.
final class Recipient: Sendable {
  let mailbox: Mailbox
  /// The mailboxes of low-privilege callers, by node. The one shared by unknown callers is under nil.
  private let smallMailboxes = Mutex<[NodeName?: Mailbox]>([:])
  /// The actor's incarnation, which distinguishes it from others of the same name, in any process. Never zero.
  let life: UInt64
  private let targets: [String: MeshTarget]
  private let find: @Sendable () -> (any MeshActor)?

  /// Holds the actor weakly: its owner keeps it.
  init<Act: MeshActor>(_ actor: Act, life: UInt64) {
    self.life = life
    mailbox = Mailbox(on: actor is any LinkActor ? actor.actorSystem.linkExecutor : nil)
    targets = Dictionary(Act.targets.map { (Act.wireName(of: $0), $0) }, uniquingKeysWith: { first, _ in first })
    find = { [weak actor] in actor }
  }

  var actor: (any MeshActor)? { find() }

  /// The target of that name if it is one of the recipient's own type.
  func target(_ identifier: String, actor: String) throws(MeshError) -> MeshTarget {
    guard let target = targets[identifier] else {
      throw MeshError(.unknownTarget, "\(actor) has no target '\(identifier)'; the nodes may run different versions")
    }
    return target
  }

  func mailbox(for admission: CallAdmission, of caller: NodeName, bytes: Int) throws(MeshError) -> Mailbox {
    let key: NodeName?
    switch admission {
    case .refused(let error): throw error
    case .inSharedMailbox: return mailbox
    case .inOwnMailbox: key = caller
    case .inStrangersMailbox: key = nil
    }
    guard bytes <= CallLimits.smallCallBytesMax else {
      throw MeshError(.tooLarge, "a call of \(caller) has at most \(CallLimits.smallCallBytesMax) bytes")
    }
    return smallMailboxes.withLock { mailboxes in
      if let known = mailboxes[key] { return known }
      if mailboxes.count > LinkLimits.peersMax { mailboxes = mailboxes.filter { $0.value.count > 0 } }
      let new = Mailbox(on: mailbox.executor, callsMax: CallLimits.smallMailboxMax, bytesMax: CallLimits.smallMailboxBytesMax)
      mailboxes[key] = new
      return new
    }
  }

  /// Runs the target and returns the body of its reply. Errors also produce a reply.
  func execute(_ target: MeshTarget, body: [UInt8], head: CallHead) async -> [UInt8] {
    guard let actor else { return MeshError(.unknownActor, "the actor has ended").replyBody }
    do {
      var decoder = try MeshInvocationDecoder(body: body, head: head, system: actor.actorSystem)
      return try await target.run(actor, &decoder)
    } catch {
      return TypedErrorReply.body(of: error, among: type(of: actor).errorTypes) ?? MeshError(wrapping: error).replyBody
    }
  }
}
