import Primitives
import SnapshotModel

/// The outcome of an external authorization check, including one that got no response.
public enum AuthorizerVerdict: Sendable, Hashable {
  case goesOn(CheckResponse.Changes)
  case refused(Admission.Refusal)

  /// - Parameter response: nil when there was none, or none that could be read.
  public init(_ response: CheckResponse?, of authorizer: ExternalAuthorizer) {
    switch response ?? .failed(CheckResponse.Answer()) {
    case .allowed(let changes): self = .goesOn(changes)
    case .denied(let answer): self = .refused(Admission.Refusal(answer, or: 403, "ext_authz_denied"))
    case .failed(let answer):
      let refusal = Admission.Refusal(answer, or: authorizer.statusOnError, "ext_authz_error")
      self = authorizer.failsOpen ? .goesOn(CheckResponse.Changes()) : .refused(refusal)
    }
  }

  /// The verdict when the authorizer's service does not exist. `failOpen` applies only to services that do.
  public static func nobody(_ authorizer: ExternalAuthorizer) -> AuthorizerVerdict {
    var answer = LocalReply(.authorizerUnavailable(policy: "\(authorizer.service)"))
    answer.status = authorizer.statusOnError
    return .refused(Admission.Refusal(answer: answer))
  }

  /// The request body exceeds the authorizer's limit. The authorizer was never called, so `failOpen` does not apply.
  public static let bodyTooLarge = refused(Admission.Refusal(answer: LocalReply(.bodyTooLarge)))
}

extension Admission.Refusal {
  fileprivate init(_ answer: CheckResponse.Answer, or status: UInt16, _ details: String) {
    self.answer = LocalReply(
      status: answer.status ?? status, body: "", flags: .unauthorizedExternalService,
      details: details)
    body = answer.body
    fields = answer.fields.map { HeaderOperations.Field(name: $0.name, value: $0.value) }
  }
}
