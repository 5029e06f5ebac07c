/// A member as the leader sees it. In a large cluster, other nodes know this only of the voters and of those in trouble.
public struct MemberHealthInfo: Codable, Sendable, Hashable {
  public static let troubles: [String] = ["refused", "cut-off", "lagging", "diverged", "disk-fault"]

  /// One of `troubles`; nil for a member that is well.
  public var trouble: String?
  public var refusal: String?
  public var lastAnswerSeconds: Double?
  /// The hash of the member's Raft log history, and the index of the last entry that it covers.
  public var history: String?
  public var historyIndex: UInt64?
  public var syncMilliseconds: Double?

  public init(
    trouble: String? = nil, refusal: String? = nil, lastAnswerSeconds: Double? = nil, history: String? = nil,
    historyIndex: UInt64? = nil, syncMilliseconds: Double? = nil
  ) {
    self.trouble = trouble
    self.refusal = refusal
    self.lastAnswerSeconds = lastAnswerSeconds
    self.history = history
    self.historyIndex = historyIndex
    self.syncMilliseconds = syncMilliseconds
  }

  /// A copy without the fields that change even while the member's health does not.
  public var steady: MemberHealthInfo? {
    var info = self
    info.lastAnswerSeconds = nil
    info.syncMilliseconds = nil
    return trouble == nil ? nil : info
  }
}
