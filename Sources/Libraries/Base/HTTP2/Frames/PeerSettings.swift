/// The settings of RFC 9113 6.5.2, RFC 8441 3 and RFC 9218 2.1, and the mesh's own in the experimental range.
enum Setting: UInt16, Sendable {
  case headerTableSize = 1
  case enablePush, maxConcurrentStreams, initialWindowSize, maxFrameSize, maxHeaderListSize
  case enableConnectProtocol = 8
  case noTreePriorities
  case patience = 0xF6D0
  case patienceWithOtherInstance
  case oneClient

  static let byteCount: Int = 6
}

/// The seconds of silence after which a calling node gives up its connection. Other peers ignore these settings.
public struct PatienceSettings: Equatable, Sendable {
  /// The time that applies now.
  public var present: UInt32
  /// The time that replaces `present` once the service has another instance.
  public var withOtherInstance: UInt32

  public init(present: UInt32, withOtherInstance: UInt32) {
    self.present = present
    self.withOtherInstance = withOtherInstance
  }
}

/// The peer's settings that this side follows.
struct PeerSettings: Sendable {
  private(set) var concurrentStreams: UInt32
  private(set) var streamWindow: Int = ReceiveWindow.initialSize
  private(set) var allowsExtendedConnect: Bool = false
  private(set) var frameBytes: Int = FrameHead.payloadBytesMax
  private(set) var patience: PatienceSettings?
  private(set) var hasOneClient: Bool = false
  private var hasArrived: Bool = false

  init(assuming concurrentStreams: UInt32) { self.concurrentStreams = concurrentStreams }

  /// Takes the payload of a SETTINGS frame, and calls `limitTable` with each size of the HPACK table in it.
  mutating func apply(_ payload: Span<UInt8>, on role: HTTP2Role, limitTable: (Int) -> Void) throws(HTTP2Error) {
    // The assumed limit of streams ends with the first SETTINGS. If these name no limit, there is none.
    if !hasArrived {
      hasArrived = true
      concurrentStreams = .max
    }
    for start in stride(from: 0, to: payload.count, by: Setting.byteCount) {
      let value = payload.number(at: start + 2)
      var isValid = true
      switch Setting(rawValue: UInt16(payload[start]) << 8 | UInt16(payload[start + 1])) {
      case .headerTableSize: limitTable(Int(value))
      case .enablePush: isValid = value == 0 || (value == 1 && role == .server)
      case .maxConcurrentStreams: concurrentStreams = value
      case .initialWindowSize:
        guard value <= Int32.max else { throw .violation(.flowControlError) }
        streamWindow = Int(value)
      case .maxFrameSize:
        isValid = (FrameHead.payloadBytesMax..<(1 << 24)).contains(Int(value))
        frameBytes = Int(value)
      case .enableConnectProtocol:
        isValid = value == 1 || (value == 0 && !allowsExtendedConnect)
        allowsExtendedConnect = value == 1
      case .noTreePriorities: isValid = value <= 1
      case .patience: patience = PatienceSettings(present: value, withOtherInstance: value)
      case .patienceWithOtherInstance: patience?.withOtherInstance = value
      case .oneClient: hasOneClient = value == 1
      case .maxHeaderListSize, nil: break
      }
      guard isValid else { throw .violation(.protocolError) }
    }
  }
}
