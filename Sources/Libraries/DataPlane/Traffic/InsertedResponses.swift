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
    if head.withBytes({ PathVariants.isPlain($0.extracting(head.path)) }) { return false }
    let variants = PathVariants(of: head.headers.copy(head.path))
    let refusals = filter { $0.status >= 400 }
    var read = head
    if !refusals.isEmpty && !variants.isComplete { return true }
    return variants.paths.contains { path in
      read.setTarget(path) && read.withBytes { [read] bytes in refusals.contains { $0.match.holds(read, context, bytes) } }
    }
  }
}
