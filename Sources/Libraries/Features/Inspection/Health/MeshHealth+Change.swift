extension MeshHealth.Facts {
  /// A revision of the configuration.
  public struct Change: Sendable, Codable {
    private enum CodingKeys: CodingKey { case revision, time, pairs }

    public var revision: UInt64
    public var time: UInt64
    public var concerns: @Sendable (_ caller: CallParty, _ called: CallParty) -> Bool
    /// What `concerns` is true for, since a function cannot be encoded. Empty until `tabulated(for:)`.
    private var pairs: [CallPair] = []

    public init(revision: UInt64, time: UInt64, concerns: @escaping @Sendable (CallParty, CallParty) -> Bool = { _, _ in true })
    {
      self.revision = revision
      self.time = time
      self.concerns = concerns
    }

    public init(from decoder: any Decoder) throws {
      let fields = try decoder.container(keyedBy: CodingKeys.self)
      let pairs: [CallPair] = try fields.decode([CallPair].self, forKey: .pairs)
      self.init(
        revision: try fields.decode(UInt64.self, forKey: .revision), time: try fields.decode(UInt64.self, forKey: .time)
      ) {
        pairs.contains(CallPair(caller: $0, called: $1))
      }
      self.pairs = pairs
    }

    func tabulated(for candidates: Set<CallPair>) -> Change {
      var change: Change = self
      change.pairs = candidates.filter { concerns($0.caller, $0.called) }
      return change
    }
  }
}
