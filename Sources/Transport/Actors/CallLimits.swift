/// Bounds of remote calls.
package enum CallLimits {
  /// Bytes of the encoded arguments or result of one call. Larger things travel in the bulk lane.
  package static let bodyBytesMax = 4 << 20
  /// Arguments of one distributed function.
  package static let argumentsMax = 32
  /// The maximum nesting depth of one value.
  package static let depthMax = 32
  /// Values in one message; each takes 24 bytes while it is decoded.
  package static let valuesMax = 524_288
  /// The most distinct map keys in one message.
  package static let keysMax = 65_536
  /// Bytes of one key.
  package static let keyBytesMax = 1_024
  /// Bytes of an actor's name.
  package static let actorNameBytesMax = 128
  /// Bytes of a target's identifier.
  package static let targetBytesMax = 1_024
  /// Bytes of an error's message.
  package static let errorBytesMax = 4_096

  /// The timeout of a call if the caller sets none.
  package static let timeoutDefault: Duration = .seconds(10)
  /// Longer timeouts are clamped to this.
  package static let timeoutMax: Duration = .seconds(300)

  /// The most distinct pairs of actor and function that a peer may declare on one link.
  package static let routesMax = 1_024
  /// Calls waiting for replies on one link.
  package static let pendingMax = 16_384
  /// Calls waiting in one actor's mailbox; each takes about 300 bytes and its arguments.
  package static let mailboxMax = 65_536
  /// Calls of one caller waiting in one actor's mailbox, so a flood leaves room for others.
  package static let mailboxPerCallerMax = 12_288
  /// The byte limits of an actor's mailbox, in total and per caller. A single request is accepted whatever its size.
  package static let mailboxBytesMax = 64 << 20
  package static let mailboxBytesPerCallerMax = 16 << 20
  /// The limits of a low-privilege caller's mailbox, and the size limit of one of its calls: a few registry entries.
  package static let smallMailboxMax = 2_048
  package static let smallMailboxBytesMax = 4 << 20
  package static let smallCallBytesMax = 64 << 10
  static let smallConcurrentBytesMax: Int = 16 << 20
  /// The number of slots that an empty mailbox keeps allocated.
  package static let mailboxCallsKept = 256
  /// The most concurrent calls that may wait or run in one actor. It is more than one link carries, so a flood leaves room for others.
  package static let concurrentMax = 65_536
  /// The bytes of their arguments, which they keep while they run.
  static let concurrentBytesMax: Int = 1 << 30

  /// The most watches on this node, counting each pair of watcher and watched actor.
  package static let watchesMax = 16_384
  /// The most actors that this node may watch on one peer, and that a peer may watch here over one link.
  package static let watchesPerPeerMax = 1_024
  /// The most watches that all peers together may have on local actors. Each takes about 200 bytes.
  package static let watchesServedMax = 65_536
}
