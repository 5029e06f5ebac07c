import Traffic

/// Any bytes as a DNS message. A question can be answered, and the records of a response can be put into another.
func fuzzNameQuestion(_ bytes: [UInt8]) {
  if DNSQuestion.isRequest(bytes) {
    promise(DNSQuestion.isResponse(DNSQuestion.failure(of: bytes), to: bytes), "a failure is a response to its request")
  }
  for kind in [DNSRecord.Kind.a, .mx, .srv] {
    let records = DNSResponse(bytes, to: kind)?.records ?? []
    promise(records.allSatisfy { $0.kind == kind }, "only the records that were asked for are taken")
  }
  guard let question = DNSQuestion(bytes) else { return }
  let addresses = (0..<200).map { DNSRecord(address: [UInt8](repeating: UInt8($0), count: 4), seconds: 30) }
  for isDatagram in [true, false] {
    let reply = question.reply(.noError, addresses, isDatagram: isDatagram)
    promise(!isDatagram || reply.count <= question.replyBytesMax, "a datagram has the length that was asked for")
    promise(DNSQuestion.isResponse(reply, to: bytes), "the response is to the question")
    promise(isDatagram || DNSResponse(reply, to: .a)?.records == addresses, "the response has its records")
  }
}
