import AdminProtocol
import HTTPCodec
import Transport

extension AdminFailure {
  package init(_ error: any Error) {
    self =
      switch error {
      case let failure as AdminFailure: failure
      case let error as MeshError: AdminFailure(code: Code(error.code), message: error.message)
      default: AdminFailure(code: .internal, message: "\(error)")
      }
  }

  public var response: HTTPResponse {
    var response = (try? HTTPResponse(json: self)) ?? HTTPResponse(status: 500, text: "internal error\n")
    response.status = status
    return response
  }

  private var status: Int {
    switch code {
    case .invalid, Code(.badArguments): 400
    case .forbidden, Code(.unauthorized): 403
    case .notFound: 404
    case .conflict: 409
    case .tooLarge: 413
    case .timeout: 504
    case .unavailable, Code(.noQuorum), Code(.notHolder), Code(.nodeUnreachable), Code(.overloaded): 503
    default: 500
    }
  }
}

extension AdminFailure.Code {
  package init(_ code: MeshError.Code) { self.init(rawValue: "\(code)") }
}
