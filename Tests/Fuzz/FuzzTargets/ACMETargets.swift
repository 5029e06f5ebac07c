import ACME
import Primitives

/// Any bytes as each answer of an ACME authority: nothing of it becomes markup or steers a terminal.
func fuzzACMEAnswer(_ bytes: [UInt8]) {
  let text = String(decoding: bytes, as: UTF8.self)
  promise((try? ACMEDirectory(parsing: bytes))?.newOrder.isSecure != false, "the directory leads to https")
  promise((try? ACMEOrder(parsing: bytes))?.authorizations.allSatisfy(\.isSecure) != false, "an order leads to https")
  for offer in (try? ACMEAuthorization(parsing: bytes))?.offers ?? [] {
    promise(!offer.token.contains { "<>/. \r\n".contains($0) }, "a token is base64url")
  }
  promise(RenewalInformation.window(parsing: bytes)?.isEmpty != true, "a window is not empty")
  let problem = ACMEProblem(status: 400, body: bytes, retryAfter: nil)
  promise(!problem.text.unicodeScalars.contains(where: \.steersTerminals), "a problem is plain text")
  promise(WrittenTime.delay(text, at: 1_800_000_000) ?? 0 >= 0, "no delay is negative")
  promise(alternateLinks(in: text).allSatisfy(\.isSecure), "other chains are at https")
}

/// Any bytes as the record of an order, which another version may have written.
func fuzzACMERecord(_ bytes: [UInt8]) {
  var issuance = Issuance(record: bytes)
  let ways = ["a.test": IssuanceGoal.Way(solver: 0, kinds: [.http], wait: 5)]
  var goal = IssuanceGoal(
    request: issuance.request, issuer: "", server: "", secretVersion: issuance.secretVersion ?? 0, ways: ways)
  goal.thumbprint = ""
  let step = issuance.next(goal, at: 1_800_000_000)
  issuance.take(.failed(ACMEProblem("fails", isTransient: true)), of: step, goal, at: 1_800_000_000, draw: 0.5)
  promise(AccountRecord(record: AccountRecord(record: bytes).record) == AccountRecord(record: bytes), "an account is read back")
  promise(ServedChallenges(record: bytes).challenges.count <= bytes.count, "challenges come from the record")
}

/// Any bytes as a name server's answer.
func fuzzDNSReply(_ bytes: [UInt8]) {
  guard let reply = try? DNSReply(parsing: bytes) else { return }
  promise(reply.records.count <= bytes.count, "records come from the message")
  promise(reply.refusal != nil || reply.isConclusive, "only a success is no refusal")
}
