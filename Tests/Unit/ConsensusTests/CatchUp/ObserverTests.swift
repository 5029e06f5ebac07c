import Consensus
import Primitives
import Testing

/// A voter, helpers and an observer that exchange messages at once.
struct ObserverTests {
  struct Server {
    var state = ControlState()
    var recent = RecentEntries(after: ControlState().head)
    var states = StateServer()
    /// Changes the entries it gives away, as a liar would.
    var lies = false

    mutating func commit(_ number: UInt64) throws {
      let command = change(["o\(number % 50)": "value \(number)"], request: number)
      let entry = LogEntry(index: state.applied.index.next, term: Term(1), payload: .command(command.encoded()))
      _ = try state.apply(entry)
      recent.append(entry, history: state.history)
    }

    mutating func answer(_ message: CatchUpMessage, at now: Instant = .zero) -> CatchUpMessage? {
      switch message {
      case .pull(let after, let through):
        let answer = recent.answer(after: after, through: through)
        guard lies, case .entries(let entries, let index) = answer, let first = entries.first else { return answer }
        return .entries([LogEntry(index: first.index, term: first.term, payload: .noop)] + entries.dropFirst(), after: index)
      case .askHead: return .reached(state.head)
      case .pullState(let index, let offset): return states.answer(at: index, offset: offset, state: state, now: now)
      default: return nil
      }
    }
  }

  @Test func `a pull from a voter that has died does not delay the one from its successor`() throws {
    var voter = Server()
    try voter.commit(1)
    var observer = Observer(local: name("f"), seed: 1)
    var effects: [Observer.Effect] = []
    let (voters, head) = ([name("v"), name("w")], CatchUpMessage.head(voter.state.head))
    let inputs: [Observer.Input] = [
      .peers(voters), .received(head, from: voters[0]), .peers([voters[1]]), .received(head, from: voters[1]),
    ]
    for input in inputs {
      observer.handle(input, state: ControlState(), voters: voters, believesAnyone: false, at: .zero, into: &effects)
    }
    #expect(effects.compactMap { if case .send(.pull, let peer) = $0 { peer } else { nil } } == voters)
  }

  struct Bench {
    var voter = Server()
    var helpers: [NodeName: Server] = [:]
    var observer = Observer(local: name("f"), seed: 1)
    var state = ControlState()
    var now = Instant.zero
    var sent: [String: Int] = [:]
    var installs = 0
    var divergences = 0
    var distrusted: [NodeName] = []

    mutating func feed(_ input: Observer.Input, believesAnyone: Bool = false) throws {
      var queue = [input]
      while !queue.isEmpty {
        var effects: [Observer.Effect] = []
        observer.handle(
          queue.removeFirst(), state: state, voters: [name("v")], believesAnyone: believesAnyone, at: now, into: &effects)
        for effect in effects {
          switch effect {
          case .send(let message, let peer):
            #expect(try CatchUpMessage(decoding: message.encoded()) == message)
            sent[peer.string, default: 0] += 1
            let reply = peer == name("v") ? voter.answer(message) : helpers[peer]?.answer(message)
            if let reply {
              #expect(try CatchUpMessage(decoding: reply.encoded()) == reply)
              queue.append(.received(reply, from: peer))
            }
          case .apply(let entries): for entry in entries { _ = try state.apply(entry) }
          case .install(let whole, let diverged):
            state = whole
            installs += 1
            divergences += diverged ? 1 : 0
          case .distrusted(let peer): distrusted.append(peer)
          }
        }
      }
    }

    mutating func announce() throws { try feed(.received(.head(voter.state.head), from: name("v"))) }
  }

  private func bench(_ entries: Int) throws -> Bench {
    var bench = Bench()
    for role in Role.allCases {
      let entry = LogEntry(
        index: bench.voter.state.applied.index.next, term: Term(1), payload: .command(grant(role, "v", 1).encoded()))
      _ = try bench.voter.state.apply(entry)
      bench.voter.recent.append(entry, history: bench.voter.state.history)
    }
    for number in 0..<UInt64(entries) { try bench.voter.commit(number) }
    return bench
  }

  @Test func `an observer takes the entries it lacks`() throws {
    var bench = try bench(10)
    try bench.announce()
    #expect(bench.state == bench.voter.state && bench.installs == 0)
    try bench.voter.commit(11)
    try bench.announce()
    #expect(bench.state == bench.voter.state)
  }

  @Test func `a node pulls nothing while Raft brings it the same data`() throws {
    var bench = try bench(10)
    bench.observer.isFedByRaft = true
    try bench.announce()
    #expect(bench.sent.isEmpty)
    bench.observer.isFedByRaft = false
    try bench.feed(.tick)
    #expect(bench.state == bench.voter.state)
  }

  /// Each page of 256 KiB takes 3 s, which is longer than the timeout, and all of them longer than a served state's life.
  @Test(arguments: [false, true]) func `an observer catches up over a slow link`(needsState: Bool) throws {
    var voter = try bench(needsState ? RaftLimits.recentEntriesMax + 10 : 0).voter
    for number in 0..<UInt64(25) {
      let command = change(["large\(number)": String(repeating: "x", count: 100_000)], request: 10_000 + number)
      let entry = LogEntry(index: voter.state.applied.index.next, term: Term(1), payload: .command(command.encoded()))
      _ = try voter.state.apply(entry)
      voter.recent.append(entry, history: voter.state.history)
    }
    var observer = Observer(local: name("f"), seed: 1)
    var inputs: [(due: Instant, input: Observer.Input)] = [(.zero, .received(.head(voter.state.head), from: name("v")))]
    var sentBytes = 0
    var hasCaughtUp = false
    var now = Instant.zero
    while !hasCaughtUp, now < Instant.zero + .seconds(120) {
      now = now + .milliseconds(100)
      if needsState { try voter.commit(now.nanoseconds) }
      voter.states.expire(at: now)
      let input: Observer.Input = inputs.first.map { $0.due <= now } == true ? inputs.removeFirst().input : .tick
      var effects: [Observer.Effect] = []
      observer.handle(input, state: ControlState(), voters: [name("v")], believesAnyone: false, at: now, into: &effects)
      for effect in effects {
        switch effect {
        case .send(let question, _):
          guard let answer = voter.answer(question, at: now) else { continue }
          let bytes: Int = answer.encoded().count
          sentBytes += bytes
          let start: Instant = max(now, inputs.last?.due ?? now)
          inputs.append((start + .milliseconds(bytes / 87), .received(answer, from: name("v"))))
        case .apply, .install: hasCaughtUp = true
        case .distrusted: Issue.record("the voter is distrusted")
        }
      }
    }
    #expect(hasCaughtUp)
    #expect(sentBytes < 3_750_000)
  }

  @Test func `an observer applies entries while the log keeps growing`() throws {
    var bench = try bench(1)
    func step(_ message: CatchUpMessage) throws -> [CatchUpMessage] {
      var effects: [Observer.Effect] = []
      bench.observer.handle(
        .received(message, from: name("v")), state: bench.state, voters: [name("v")], believesAnyone: false, at: .zero,
        into: &effects)
      for case .apply(let entries) in effects { for entry in entries { _ = try bench.state.apply(entry) } }
      return effects.compactMap { if case .send(let pull, _) = $0 { bench.voter.answer(pull) } else { nil } }
    }
    var answers = try step(.head(bench.voter.state.head))
    for number in 1..<UInt64(10) {
      let asked = bench.voter.state
      try bench.voter.commit(number)
      #expect(try step(.head(bench.voter.state.head)).isEmpty)
      answers = try step(#require(answers.first))
      #expect(bench.state == asked && answers.count == 1)
    }
  }

  @Test func `who is far behind takes the whole state`() throws {
    var bench = try bench(3000)
    try bench.announce()
    #expect(bench.state == bench.voter.state && bench.installs == 1 && bench.divergences == 0)
  }

  @Test func `a stranger's word about how far the log is counts for nothing`() throws {
    var bench = try bench(10)
    try bench.feed(.received(.head(bench.voter.state.head), from: name("x")))
    #expect(bench.state == ControlState() && bench.sent.isEmpty)
    try bench.feed(.received(.head(bench.voter.state.head), from: name("v")), believesAnyone: true)
    #expect(bench.state == bench.voter.state)
  }

  @Test func `a stranger's word makes an observer ask the voters it knows, who may be voters no more`() throws {
    var bench = try bench(10)
    try bench.feed(.peers([name("v"), name("x")]))
    try bench.feed(.received(.head(bench.voter.state.head), from: name("x")))
    #expect(bench.state == bench.voter.state && bench.sent["x"] == nil)
    let asked = bench.sent["v"]
    try bench.voter.commit(11)
    try bench.feed(.received(.head(bench.voter.state.head), from: name("x")))
    #expect(bench.sent["v"] == asked, "not again within a second")
  }

  @Test func `in a large cluster any peer gives entries, and a liar's are not taken`() throws {
    var bench = try bench(10)
    let names = (1...20).map { name("p\($0)") }
    for helper in names { bench.helpers[helper] = bench.voter }
    bench.helpers[name("p7")]?.lies = true
    try bench.feed(.peers(names))
    for number in 100..<400 as Range<UInt64> {
      try bench.voter.commit(number)
      for helper in names {
        let lies = bench.helpers[helper]?.lies == true
        bench.helpers[helper] = bench.voter
        bench.helpers[helper]?.lies = lies
      }
      bench.now = bench.now + .milliseconds(10)
      try bench.announce()
      #expect(bench.state == bench.voter.state)
    }
    #expect(bench.distrusted.first == name("p7") && bench.distrusted.allSatisfy { $0 == name("p7") })
    #expect((bench.sent["v"] ?? 0) < 250 && bench.sent.count > 10)
  }

  @Test func `a peer that does not answer is given up for the voter`() throws {
    var bench = try bench(10)
    let names = (1...20).map { name("p\($0)") }
    try bench.feed(.peers(names))
    try bench.announce()
    for _ in 0..<20 where bench.state != bench.voter.state {
      bench.now = bench.now + Observer.timeout
      try bench.feed(.tick)
    }
    #expect(bench.state == bench.voter.state)
  }

  @Test func `a history that parted from the leader's is replaced by that, and by no other voter's`() throws {
    var bench = try bench(10)
    var other = try self.bench(12)
    let voters = LogEntry.Payload.configuration(ClusterConfiguration(voters: [name("v")]))
    _ = try other.voter.state.apply(LogEntry(index: other.voter.state.applied.index.next, term: Term(1), payload: voters))
    _ = try bench.voter.state.apply(LogEntry(index: bench.voter.state.applied.index.next, term: Term(1), payload: voters))
    bench.state = other.voter.state
    for number in 500..<510 as Range<UInt64> { try bench.voter.commit(number) }
    try bench.feed(.received(.reached(bench.voter.state.head), from: name("v")))
    #expect(bench.installs == 0)
    try bench.announce()
    #expect(bench.state == bench.voter.state && bench.divergences == 1)
  }

  @Test func `a whole state that comes late takes back nothing that the node's own log brought meanwhile`() throws {
    var bench = try bench(3000)
    let late = bench.voter
    var states = StateServer()
    var effects: [Observer.Effect] = []
    bench.observer.handle(
      .received(.head(late.state.head), from: name("v")), state: bench.state, voters: [name("v")], believesAnyone: false,
      at: .zero, into: &effects)
    try bench.voter.commit(1)
    let own = bench.voter.state
    for _ in 0..<100 {
      guard case .send(.pullState(let index, let offset), _)? = effects.last else { break }
      effects = []
      let piece = states.answer(at: index, offset: offset, state: late.state, now: .zero)
      bench.observer.handle(
        .received(piece, from: name("v")), state: own, voters: [name("v")], believesAnyone: false, at: .zero, into: &effects)
    }
    #expect(effects.isEmpty)
  }

  @Test func `messages cut short or made up are refused`() {
    let head = CatchUpMessage.Head(index: LogIndex(7), digest: .zero)
    let messages: [CatchUpMessage] = [
      .head(head), .pull(after: head, through: LogIndex(9)), .unavailable(after: LogIndex(3)),
      .entries([LogEntry(index: LogIndex(4), term: Term(2), payload: .noop)], after: LogIndex(3)),
      .pullState(at: LogIndex(3), offset: 7), .askHead, .reached(head),
      .state(CatchUpMessage.StatePiece(index: LogIndex(3), total: 9, offset: 4, bytes: [1, 2, 3])),
    ]
    for message in messages {
      let bytes = message.encoded()
      for count in 0..<bytes.count { #expect(throws: ByteError.self) { try CatchUpMessage(decoding: Array(bytes[..<count])) } }
      #expect(throws: ByteError.self) { try CatchUpMessage(decoding: bytes + [0]) }
    }
  }
}
