import Primitives
import TestSupport
import Testing

@testable import ACME

/// An authority, a log and a node in virtual time. The node keeps nothing but the record's bytes from one step to the next.
private struct Scene {
  var now: Int64 = 1_800_000_000
  var record: [UInt8] = []
  var random: SeededGenerator
  var request = "first"
  var secretVersion: UInt64 = 0
  var held: Issuance.Held?
  var life: Int64 = 90 * 86_400
  var verdict = "valid"
  var window: Range<Int64>?
  var refusal: ACMEProblem?
  /// The chance that the node dies between a step and the write of its outcome.
  var mortality = 0.0
  var diesOnce: Issuance.Step?
  var name = "a.test"
  /// Stands in for the answer to a step, once. The authority may have carried the step out.
  var fault: (step: Issuance.Step, outcome: Issuance.Outcome, isDone: Bool, delay: Int64)?
  var signingSeconds: Int64 = 0
  var published: Int64 = 0
  var reads = 0
  private var finalizedAt: Int64 = 0

  var orders = 0
  var issued = 0
  var validations: [(time: Int64, kind: ChallengeKind)] = []
  private var isTold = false
  private var isFinalized = false

  init(seed: UInt64 = 1) { random = SeededGenerator(seed: seed) }

  var issuance: Issuance { Issuance(record: record) }
  var goal: IssuanceGoal {
    let ways = [name: IssuanceGoal.Way(solver: 0, kinds: [.http, .tls])]
    var goal = IssuanceGoal(request: request, issuer: "i", server: "s", secretVersion: secretVersion, ways: ways)
    goal.thumbprint = "print"
    return goal
  }

  mutating func run(for seconds: Int64) throws {
    let end = now + seconds
    while now < end {
      var state = issuance
      let step = state.next(goal, at: now)
      if case .rest(let until) = step {
        now = min(until ?? end, end)
        continue
      }
      let outcome = try answer(step, state)
      now += 1
      if step == diesOnce || random.chance(mortality) {
        diesOnce = nil
        now += Int64(random.below(30))
        continue
      }
      state.take(outcome, of: step, goal, at: now, draw: random.unit())
      if step == .download, case .done = outcome {
        (held, secretVersion) = (Issuance.Held(notBefore: now, notAfter: now + life, identifier: "id"), secretVersion + 1)
      }
      record = state.record
      #expect(issuance == state)
    }
  }

  private mutating func answer(_ step: Issuance.Step, _ state: Issuance) throws -> Issuance.Outcome {
    guard let due = fault, due.step == step else { return try perform(step, state) }
    if due.isDone { _ = try perform(step, state) }
    (fault, now) = (nil, now + due.delay)
    return due.outcome
  }

  private mutating func perform(_ step: Issuance.Step, _ state: Issuance) throws -> Issuance.Outcome {
    switch step {
    case .inspect: return .inspected(held)
    case .askForWindow: return .window(window, retryAfter: nil)
    case .makeKey: return .key([1])
    case .place:
      if let refusal { return .failed(refusal) }
      (orders, isTold, isFinalized) = (orders + 1, false, false)
      return .placed(try HTTPURL(parsing: "https://ca.test/order"))
    case .tell:
      if !isTold, let kind = state.served.first?.kind { validations.append((now, kind)) }
      isTold = true
      return .done
    case .finalize:
      if !isFinalized { (issued, finalizedAt) = (issued + 1, now) }
      (isFinalized, reads) = (true, reads + 1)
      return try order()
    case .read: return try order()
    case .check where now < published: return .unpublished(ACMEProblem("not yet"))
    default: return .done
    }
  }

  private func order() throws -> Issuance.Outcome {
    let proof = isTold ? verdict : "pending"
    let signed = now >= finalizedAt + signingSeconds ? "valid" : "processing"
    let status = isFinalized ? signed : proof == "valid" ? "ready" : proof
    let offers = ["http-01", "tls-alpn-01"].map { #"{"type": "\#($0)", "url": "https://ca.test/\#($0)", "token": "t"}"# }
    let authorization =
      #"{"status": "\#(proof)", "identifier": {"value": "\#(name)"}, "challenges": [\#(offers.joined(separator: ","))]}"#
    return .order(
      try ACMEOrder(parsing: Array(#"{"status": "\#(status)", "certificate": "https://ca.test/c"}"#.utf8)),
      [try ACMEAuthorization(parsing: Array(authorization.utf8))])
  }
}

@Suite struct IssuanceTests {
  @Test(arguments: [
    Issuance.Step.inspect, .makeKey, .place(replacing: nil), .read, .present, .check, .tell, .finalize, .download,
  ])
  func `a death at any step costs no certificate and at most one order`(step: Issuance.Step) throws {
    var scene = Scene()
    scene.diesOnce = step
    try scene.run(for: 100)
    #expect(scene.diesOnce == nil && scene.issuance.held != nil)
    #expect(scene.issued == 1 && scene.orders == (step == .place(replacing: nil) ? 2 : 1))
    #expect(scene.issuance.validations.isEmpty && scene.issuance.served.isEmpty)
  }

  @Test(arguments: sampled(0..<8 as Range<UInt64>))
  func `a week of failures, restarts and edits never has five validations in an hour`(seed: UInt64) throws {
    var scene = Scene(seed: seed)
    (scene.verdict, scene.mortality) = ("invalid", 0.2)
    let end = scene.now + 7 * 86_400
    while scene.now < end {
      // Each edit ends the pause.
      scene.request = "\(scene.now)"
      let isImpatient = scene.random.chance(0.8)
      try scene.run(for: Int64(scene.random.below(isImpatient ? 300 : 100_000)) + 1)
    }
    let times = scene.validations.map(\.time)
    #expect(times.count > 30)
    #expect(zip(times, times.dropFirst(4)).allSatisfy { $1 - $0 >= 3_600 })
  }

  @Test func `failures pause for 1, 10 and 100 minutes, then a day, and take the challenges by turns`() throws {
    var scene = Scene()
    scene.verdict = "invalid"
    try scene.run(for: 51 * 3_600)
    let times = scene.validations.map(\.time)
    #expect(zip(times, times.dropFirst()).map { ($1 - $0) / 60 } == [1, 10, 100, 1_440, 1_440])
    #expect(scene.validations.prefix(3).map(\.kind) == [.http, .tls, .http])
  }

  /// Whether four failures in that record hold up the same name at another certificate.
  private func holdsUp(_ record: [UInt8], issuer: String = "i", server: String = "s", thumbprint: String = "print") -> Bool {
    let scene = Scene()
    var goal = IssuanceGoal(request: "other", issuer: issuer, server: server, secretVersion: 0, ways: scene.goal.ways)
    (goal.thumbprint, goal.validations) = (thumbprint, Issuance(record: record).validations)
    return Issuance().validationsFree(goal, at: scene.now + 200) > scene.now + 200
  }

  @Test func `failed validations count only for their account at their authority`() throws {
    var scene = Scene()
    scene.verdict = "invalid"
    for edit in 1...4 {
      scene.request = "\(edit)"
      try scene.run(for: 30)
    }
    #expect(holdsUp(scene.record) && holdsUp(scene.record, issuer: "with the same key"))
    #expect(!holdsUp(scene.record, server: "staging") && !holdsUp(scene.record, thumbprint: "a team's"))
  }

  @Test func `failed validations in a record without accounts count for its issuer`() {
    let failures = (Int64(0)..<4).map { #"{"name": "a.test", "time": \#(Scene().now + $0)}"# }.joined(separator: ",")
    let old = Array(#"{"issuer": "i", "server": "s", "validations": [\#(failures)]}"#.utf8)
    for record in [old, Issuance(record: old).record] {
      #expect(holdsUp(record) && !holdsUp(record, issuer: "a team's") && !holdsUp(record, server: "staging"))
    }
  }

  @Test func `a challenge that stays pending has a deadline`() throws {
    var scene = Scene()
    scene.verdict = "pending"
    try scene.run(for: 200)
    #expect(scene.issuance.problem?.contains("no verdict") == true && scene.issuance.served.isEmpty)
  }

  @Test func `Retry-After is obeyed, also after an edit`() throws {
    var scene = Scene()
    scene.refusal = ACMEProblem(status: 429, body: [], retryAfter: 5_000)
    try scene.run(for: 100)
    (scene.refusal, scene.request) = (nil, "second")
    try scene.run(for: 4_800)
    #expect(scene.orders == 0)
    try scene.run(for: 200)
    #expect(scene.issued == 1)
  }

  @Test func `Retry-After holds only for the names that were ordered`() throws {
    var scene = Scene()
    scene.refusal = ACMEProblem(status: 429, body: [], retryAfter: 120_000)
    try scene.run(for: 100)
    (scene.refusal, scene.request, scene.name) = (nil, "second", "b.test")
    try scene.run(for: 100)
    #expect(scene.issued == 1)
    (scene.request, scene.name, scene.held) = ("third", "a.test", nil)
    try scene.run(for: 100_000)
    #expect(scene.orders == 1)
  }

  @Test(arguments: [Issuance.Step.place(replacing: nil), .read, .present, .check, .tell, .finalize, .download])
  func `whatever error or delay answers a step once, one certificate is signed and arrives`(step: Issuance.Step) throws {
    var problems = [ACMEProblem("no answer", isTransient: true), ACMEProblem("not JSON")]
    for status in [400, 401, 403, 404, 405, 409, 429, 500, 502, 503] {
      for type in ["malformed", "badNonce", "unauthorized", "accountDoesNotExist", "orderNotReady"] {
        for retryAfter: Int64? in [nil, 1, 7_200] {
          problems.append(ACMEProblem(status: status, body: Array(#"{"type": "urn:\#(type)"}"#.utf8), retryAfter: retryAfter))
        }
      }
    }
    for problem in sampled(problems) {
      for (isDone, delay): (Bool, Int64) in [(false, 0), (true, 0), (true, 1_000)] {
        var scene = Scene()
        scene.fault = (step, .failed(problem), isDone, delay)
        try scene.run(for: 10_000)
        #expect(scene.fault == nil && scene.issued == 1 && scene.issuance.held != nil, "\(problem) \(isDone) \(delay)")
      }
    }
  }

  @Test func `an order outlasts a slow issuance and an edit, and is asked for seldom`() throws {
    var scene = Scene()
    scene.signingSeconds = 20_000
    try scene.run(for: 1_000)
    scene.request = "with a retry"
    try scene.run(for: 20_000)
    #expect(scene.orders == 1 && scene.issuance.held != nil && scene.reads < 600)
  }

  @Test func `an order that the authority has lost is replaced in the end`() throws {
    var scene = Scene()
    while scene.issuance.order?.phase != .issued { try scene.run(for: 1) }
    let start = scene.now
    while scene.issuance.order != nil {
      scene.fault = (.download, .failed(ACMEProblem(status: 404, body: [], retryAfter: nil)), false, 0)
      try scene.run(for: 1)
    }
    #expect((3_600...10_800).contains(scene.now - start))
  }

  @Test func `an order without a status is no verdict`() {
    #expect(throws: ACMEProblem.self) { try ACMEOrder(parsing: Array("{}".utf8)) }
  }

  @Test func `the authority is told only when the zone has the record`() throws {
    var scene = Scene()
    scene.published = scene.now + 900
    try scene.run(for: 1_000)
    #expect(scene.issued == 1 && scene.validations.map { $0.time >= scene.published } == [true])
  }

  @Test(arguments: [(90, 60), (6, 3)] as [(Int64, Int64)])
  func `without advice, renewal comes with a third of the life left, or half of a short one`(days: Int64, renewal: Int64) throws
  {
    var scene = Scene()
    scene.life = days * 86_400
    try scene.run(for: 100)
    #expect(scene.issuance.renewalTime(RenewalRule()) == scene.held.map { $0.notBefore + renewal * 86_400 })
    #expect(scene.issuance.renewalTime(RenewalRule(before: 86_400)) == scene.held.map { $0.notAfter - 86_400 })
    #expect(scene.issuance.renewalTime(RenewalRule(before: scene.life)) == scene.issuance.renewalTime(RenewalRule()))
  }

  @Test func `a time within the window is drawn once, and a window in the past does not renew without end`() throws {
    var scene = Scene()
    let window = scene.now + 86_400..<scene.now + 2 * 86_400
    scene.window = window
    try scene.run(for: 100)
    let drawn = try #require(scene.issuance.renewalTime(RenewalRule()))
    try scene.run(for: 7 * 3_600)
    scene.window = nil
    try scene.run(for: 7 * 3_600)
    #expect(window.contains(drawn) && scene.issuance.renewalTime(RenewalRule()) == drawn)
    scene.window = 0..<1
    try scene.run(for: 7 * 3_600)
    #expect((2...5).contains(scene.issued))
  }

  @Test func `a failing self-check delays by a minute`() throws {
    var scene = Scene()
    while scene.issuance.order?.phase != .presented { try scene.run(for: 1) }
    var state = scene.issuance
    state.take(.failed(ACMEProblem("behind NAT")), of: .check, scene.goal, at: scene.now + 59, draw: 0)
    #expect(state.next(scene.goal, at: scene.now + 59) == .check && state.order?.warning == "behind NAT")
    state.take(.failed(ACMEProblem("behind NAT")), of: .check, scene.goal, at: scene.now + 60, draw: 0)
    #expect(state.next(scene.goal, at: scene.now + 60) == .tell && state.failures == 0)
  }
}

@Suite struct ACMEFormatTests {
  @Test func `the identifier of RFC 9773's example`() throws {
    let key = try #require(Base64.decode("aYhba4dGQEHhs3uEe6CuLN4ByNQ", .url))
    #expect(
      RenewalInformation.identifier(authorityKey: key, serial: [0x87, 0x65, 0x43, 0x21])
        == "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE")
  }

  @Test func times() {
    #expect(WrittenTime.seconds("2024-02-29T12:00:00.25+01:30") == 1_709_202_600)
    #expect(WrittenTime.seconds("2024-13-01T00:00:00Z") == nil)
    #expect(WrittenTime.delay("Thu, 29 Feb 2024 10:30:00 GMT", at: 1_709_202_000) == 600)
    #expect(WrittenTime.delay("99999999999", at: 0) == ACMELimits.retryAfterMax)
  }

  @Test func `a token that is not base64url is never served`() throws {
    let text =
      #"{"identifier": {"value": "a.test"}, "challenges": [{"type": "http-01", "url": "https://ca.test/", "token": "<b>"}]}"#
    #expect(try ACMEAuthorization(parsing: Array(text.utf8)).offers.isEmpty)
  }

  @Test func `a wrong clock is told from a wrong key`() throws {
    let signer = DNSRequest.Signer(keyName: "k", algorithm: "hmac-sha256") { _ in [] }
    var message = try DNSRequest.update("x.a.test", in: "a.test", text: "v", adds: true, id: 1, signer: signer, at: 0)
    (message[3], message[message.count - 3]) = (9, 18)
    #expect(try DNSReply(parsing: message).refusal?.contains("clock") == true)
  }
}
