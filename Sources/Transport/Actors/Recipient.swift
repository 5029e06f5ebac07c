import Distributed
import Primitives
import Synchronization

/// A local actor as remote calls see it: its mailbox, the functions of its type, and how to run one of them.
final class Recipient: Sendable {
  let mailbox: Mailbox
  let type: ServedType
  let life: UInt64
  /// The mailboxes of low-privilege callers, by node. The one shared by unknown callers is under nil.
  private let smallMailboxes = Mutex<[NodeName?: Mailbox]>([:])
  private let find: @Sendable () -> (any DistributedActor)?

  /// Holds the actor weakly: its owner keeps it.
  init(_ actor: some DistributedActor, of type: ServedType, life: UInt64, on executor: LinkExecutor?) {
    self.type = type
    self.life = life
    find = { [weak actor] in actor }
    // The closure of a table's target may compute before it reaches its actor, and would hold up the calls behind it.
    mailbox = Mailbox(on: executor, limits: .shared, startsImmediately: !type.hasTable)
  }

  var actor: (any DistributedActor)? { find() }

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
      let new = Mailbox(on: mailbox.executor, limits: .small)
      mailboxes[key] = new
      return new
    }
  }

  /// Runs the function and returns the body of its reply. Errors also produce a reply.
  func execute(_ function: ServedFunction, body: [UInt8], head: CallHead, in system: SocketActorSystem) async -> [UInt8] {
    guard let actor else { return MeshError(.unknownActor, "the actor has ended").replyBody }
    do {
      var decoder = try MeshInvocationDecoder(body: body, head: head, system: system)
      switch function.kind {
      case .listed(let target): return try await target.run(actor, &decoder)
      case .plain(let plain): return try await plain.run(on: actor, &decoder, in: system)
      }
    } catch let error as MeshError {
      return error.asThrown(by: "\(type.name).\(function.name)").replyBody
    } catch {
      return TypedErrorReply.body(of: error, among: type.errorTypes) ?? MeshError(wrapping: error).replyBody
    }
  }
}
