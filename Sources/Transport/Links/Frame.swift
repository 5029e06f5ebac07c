/// A priority class on a link. A lower raw value is always served first.
package enum Lane: UInt8, CaseIterable, Sendable {
  /// Raft, membership, leases, keep-alives.
  case urgent = 0
  /// Remote calls and their replies.
  case calls = 1
  /// Snapshots and catch-up.
  case bulk = 2
}

/// The kind of a frame. The numbers are the wire's (docs/internals/wire.md) and are never used again for something else.
package enum FrameKind: UInt8, CaseIterable, Sendable {
  /// The sender's identity; the first frame of each side.
  case hello = 1
  /// The receiver of a Hello accepts its sender.
  case welcome = 2
  /// The receiver of a Hello refuses its sender, with code and text.
  case reject = 3
  case ping = 4
  case pong = 5
  /// The sender ends the link on purpose, with a reason.
  case goodbye = 6

  /// Messages of the Raft core.
  case raft = 16
  /// Probes and acknowledgements that UDP did not carry.
  case membership = 17
  /// Push-pull of the registry.
  case registry = 18
  /// Role leases.
  case lease = 19
  /// Committed revisions for nodes that do not vote, and snapshots.
  case catchUp = 20
  /// The revision that a node serves, and the version of its trust bundle.
  case progress = 21
  /// Offers to close a link that is not used, or agrees to that.
  case unused = 22
  /// The leader's health poll: its view of the members, and their responses.
  case rollCall = 23

  /// A remote call.
  case request = 32
  /// The single reply to a call.
  case reply = 33
  /// The caller no longer wants an answer.
  case cancel = 34
  /// Assigns a number to an actor and function, which later requests on this link use instead of the names.
  case route = 35
  /// Requests notification when an actor terminates. The sender chooses the watch's number.
  case watch = 36
  /// Confirms that the watched actor is alive, and gives its incarnation.
  case watching = 37
  /// Reports that a watched actor has terminated, and why.
  case terminated = 38
  /// Cancels a watch.
  case unwatch = 39

  /// The kind's name in human-readable messages.
  var words: String { self == .catchUp ? "catch-up" : "\(self)" }

  /// Bytes of one whole message of this kind, all fragments together.
  package var bodyBytesMax: Int {
    switch self {
    case .hello: LinkLimits.helloBytesMax
    case .welcome: 128
    case .reject, .goodbye: 1_024
    case .ping, .pong: 8
    case .raft: 4 << 20
    case .membership: 65_536
    case .registry: 4 << 20
    case .lease, .rollCall: 65_536
    case .catchUp: 32 << 20
    case .progress: 1 << 20
    case .unused: 0
    case .request, .reply: CallLimits.bodyBytesMax
    case .cancel, .unwatch: 0
    case .route: 2_048
    case .watch: 256
    case .watching, .terminated: 8
    }
  }
}

/// The fixed part in front of every frame: 14 bytes, big-endian.
///
/// `length u32 · kind u8 · lane u8 · id u64`. `length` counts the bytes after the header. The low two bits of the lane byte are
/// the lane; bit 7 says that the same message continues in the next frame of that lane; other bits are zero.
package struct FrameHeader: Hashable, Sendable {
  package static let byteCount = 14
  static let continuesBit: UInt8 = 0x80

  package var length: UInt32
  /// Unknown kinds are kept so that they can be skipped.
  package var kind: UInt8
  package var lane: Lane
  package var continues: Bool
  /// A call id, or a number the kind gives a meaning to; zero when it has none.
  package var id: UInt64

  package init(length: UInt32, kind: UInt8, lane: Lane, continues: Bool = false, id: UInt64 = 0) {
    self.length = length
    self.kind = kind
    self.lane = lane
    self.continues = continues
    self.id = id
  }

  func encode(into bytes: inout [UInt8]) {
    withUnsafeBytes(of: length.bigEndian) { bytes.append(contentsOf: $0) }
    bytes.append(kind)
    bytes.append(lane.rawValue | (continues ? Self.continuesBit : 0))
    withUnsafeBytes(of: id.bigEndian) { bytes.append(contentsOf: $0) }
  }
}

/// One whole message, joined from its fragments.
package struct Frame: Hashable, Sendable {
  package var kind: FrameKind
  package var lane: Lane
  package var id: UInt64
  package var body: [UInt8]

  package init(kind: FrameKind, lane: Lane, id: UInt64 = 0, body: [UInt8] = []) {
    self.kind = kind
    self.lane = lane
    self.id = id
    self.body = body
  }

  /// Whether the receiver may reply to this frame. No reply is expected to an answer or a notice.
  var mayBeAnswered: Bool {
    switch kind {
    case .pong, .reply, .goodbye, .progress, .unused, .rollCall: false
    case .catchUp: lane == .bulk
    default: true
    }
  }

  /// Appends the whole message as frames.
  package func encode(into bytes: inout [UInt8]) {
    var taken = 0
    repeat { taken = encode(from: taken, into: &bytes) } while taken < body.count
  }

  /// Appends the fragment that starts at this offset of the body. Returns the offset of the next fragment.
  func encode(from start: Int, into bytes: inout [UInt8]) -> Int {
    let end = min(body.count, start + LinkLimits.fragmentBytesMax)
    FrameHeader(
      length: UInt32(end - start), kind: kind.rawValue, lane: lane, continues: end < body.count, id: id
    ).encode(into: &bytes)
    bytes.append(contentsOf: body[start..<end])
    return end
  }
}
