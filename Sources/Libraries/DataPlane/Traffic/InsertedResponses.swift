import HTTPCodec
import SnapshotModel

extension [InsertedResponse] {
  /// The response of the first inserted route that matches.
  public func response(to head: RequestHead) -> Admission.Refusal? {
    let context = RequestContext(port: head.port ?? 80, isHTTPS: false)
    guard let found = head.withBytes({ bytes in first { $0.match.holds(head, context, bytes) } }) else {
      return refusesVariant(of: head, context) ? .ambiguousPath : nil
    }
    var response = Admission.Refusal(answer: LocalReply(status: found.status, body: "", flags: [], details: "direct_response"))
    response.body = found.body
    response.fields = found.fields
    return response
  }

  private func refusesVariant(of head: RequestHead, _ context: RequestContext) -> Bool {
    func refuses(_ path: Span<UInt8>, _ bytes: Span<UInt8>) -> Bool {
      for index in indices where self[index].status >= 400 && self[index].match.path?.matchesLeniently(path) == true {
        if self[index].match.failure(head, context, bytes, looksAtPath: false) == nil { return true }
      }
      return false
    }
    return head.withBytes { bytes in
      if refuses(bytes.extracting(head.path), bytes) { return true }
      for reading in PathReading.others(of: head) {
        guard let path = reading.path else { return contains { $0.status >= 400 } }
        if refuses(path.span, bytes) { return true }
      }
      return false
    }
  }
}
