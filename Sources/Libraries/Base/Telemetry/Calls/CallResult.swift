import Primitives

/// How a call has ended, with all that the proxy knows of the reason.
public struct CallResult: Hashable, Sendable {
  public enum Kind: UInt8, Sendable {
    /// A finished request, with the result of its final attempt.
    case request
    /// A request or connection attempt that was followed by a retry.
    case retriedAttempt
    /// Every opaque connection counts when it begins, since it may last for days.
    case connectionOpened
    /// An opaque connection is counted again when it ends and its outcome is known.
    case connectionEnded
    /// A request that has had no response for long, and still waits.
    case waiting
    /// The TLS handshake of a gateway's client.
    case handshake
    /// An open connection has transferred bytes, which keeps its edge in the service graph.
    case connectionUsed
    /// A latency sample of an opaque TCP connection. Status 200 means the server replied, and 0 that the client is waiting.
    case roundTrip
  }

  public var kind: Kind
  /// 0 where no response was sent.
  public var status: UInt16
  public var grpcStatus: UInt8?
  public var flags: ResponseFlags
  /// A more specific cause than the response flags give, if this proxy or the destination's proxy knows one.
  public var cause: CallCause?

  public init(_ kind: Kind, status: UInt16 = 0, grpcStatus: UInt8? = nil, flags: ResponseFlags = [], cause: CallCause? = nil) {
    self.kind = kind
    self.status = status
    self.grpcStatus = grpcStatus
    self.flags = flags
    self.cause = cause
  }

  public var isOpaque: Bool {
    kind == .connectionOpened || kind == .connectionEnded || kind == .connectionUsed || kind == .roundTrip
  }

  public var outcome: CallOutcome {
    // Any client can cause a failed handshake, just like a 404, so it counts as refused and not as failed.
    if kind == .handshake { return cause == nil ? .succeeded : .refused }
    let byFlags = CallOutcome(status: status, grpcStatus: grpcStatus, flags: flags, isOpaque: isOpaque)
    return switch cause {
    case nil, .heldByNode, .idleTimeout: byFlags
    case .unfinishedUpload: .succeeded
    case .callerLeft: .abandoned
    case .refusedByMesh where byFlags.failure == nil: .refused
    case let cause?: .failed(cause)
    }
  }

  public var answer: AnswerClass {
    switch outcome {
    case .succeeded: AnswerClass(status: status, grpcStatus: grpcStatus, isFailed: false)
    case .refused: .rejection
    case .abandoned, .failed: .failure
    }
  }

  /// The single cause that is shown to users.
  public var reason: CallCause {
    switch outcome {
    case .failed(let cause): cause
    case .abandoned: cause ?? .callerLeft
    case .succeeded, .refused: cause ?? CallOutcome.cause(in: flags) ?? .application
    }
  }

  // MARK: Packed

  /// From the highest bit: the kind (6 bits), the cause (8; 0 for none), the status (10), the gRPC status (8; 255 for none),
  /// and the flags (32).
  public var packed: UInt64 {
    let ofResponse = UInt64(status & 0x3FF) << 8 | UInt64(grpcStatus ?? .max)
    return UInt64(kind.rawValue) << 58 | UInt64(cause?.rawValue ?? 0) << 50 | ofResponse << 32 | UInt64(flags.rawValue)
  }

  /// Returns nil if the packed value has an unknown `kind` from a newer version.
  public init?(packed: UInt64) {
    guard let kind = Kind(rawValue: UInt8(packed >> 58)) else { return nil }
    let grpcStatus = UInt8(truncatingIfNeeded: packed >> 32)
    self.init(
      kind, status: UInt16(packed >> 40 & 0x3FF), grpcStatus: grpcStatus == .max ? nil : grpcStatus,
      flags: ResponseFlags(rawValue: UInt32(truncatingIfNeeded: packed)),
      cause: CallCause(rawValue: UInt8(truncatingIfNeeded: packed >> 50)))
  }
}

extension CallResult: Codable {
  public init(from decoder: any Decoder) throws {
    guard let result = CallResult(packed: try UInt64(from: decoder)) else {
      throw DecodingError.dataCorrupted(DecodingError.Context(codingPath: decoder.codingPath, debugDescription: "unknown kind"))
    }
    self = result
  }

  public func encode(to encoder: any Encoder) throws { try packed.encode(to: encoder) }
}
