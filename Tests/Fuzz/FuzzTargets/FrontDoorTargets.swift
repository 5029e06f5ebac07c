import Telemetry
import Traffic

@testable import MeshObjects

/// Any bytes as the stream of a CONNECT-UDP, and as the payload of one datagram.
func fuzzDatagramCapsules(_ bytes: [UInt8]) {
  func payloads(_ parts: [[UInt8]]) -> [[UInt8]?] {
    var (reader, found) = (DatagramCapsules(), [[UInt8]?]())
    do {
      for part in parts {
        reader.append(part)
        while let payload = try reader.next() { found.append(payload) }
      }
    } catch {
      found.append(nil)
    }
    return found
  }
  promise(payloads([bytes]) == payloads(bytes.map { [$0] }), "a stream fed byte by byte has the same datagrams")
  let payload = Array(bytes.prefix(UDPLimits.payloadBytes))
  promise(
    payloads([DatagramCapsules.header(forPayloadOf: payload.count), payload]) == [payload], "a datagram keeps its bounds")
  var questions = PendingDNSQueries()
  questions.asked(payload)
  promise(questions.answered(payload) == (payload.count >= 12), "only a DNS message is answered")
}

/// Any text as the body of an error page.
func fuzzErrorPage(_ bytes: [UInt8]) {
  let text = String(decoding: bytes, as: UTF8.self)
  let parts = PageText.parts(of: text)
  promise(parts.count <= 2 * ResponsePolicyLimits.operators + 1, "operators are limited")
  let escaped = String(decoding: text.utf8.flatMap { $0 == 0x25 ? [$0, $0] : [$0] }, as: UTF8.self)
  promise(PageText.parts(of: escaped) == (text.isEmpty ? [] : [.text(Array(text.utf8))]), "an escaped text stays as it is")
}
