import HTTPCodec
import SnapshotModel

extension [InsertedResponse] {
  /// That of the first inserted route that matches.
  public func response(to head: RequestHead) -> Admission.Refusal? {
    let context = RequestContext(port: head.port ?? 80, isHTTPS: false)
    guard let found = head.withBytes({ bytes in first { $0.match.holds(head, context, bytes) } }) else { return nil }
    var response = Admission.Refusal(answer: LocalReply(status: found.status, body: "", flags: [], details: "direct_response"))
    (response.body, response.fields) = (found.body, found.fields)
    return response
  }
}
