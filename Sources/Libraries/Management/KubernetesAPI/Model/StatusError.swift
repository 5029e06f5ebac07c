import Primitives

/// A refusal in the form of Kubernetes' `Status`.
struct StatusError: Error {
  enum Reason: String {
    case badRequest = "BadRequest"
    case unauthorized = "Unauthorized"
    case forbidden = "Forbidden"
    case notFound = "NotFound"
    case methodNotAllowed = "MethodNotAllowed"
    case notAcceptable = "NotAcceptable"
    case alreadyExists = "AlreadyExists"
    case conflict = "Conflict"
    case expired = "Expired"
    case tooLarge = "RequestEntityTooLarge"
    case unsupportedMediaType = "UnsupportedMediaType"
    case invalid = "Invalid"
    case tooManyRequests = "TooManyRequests"
    case internalError = "InternalError"
    case unavailable = "ServiceUnavailable"
    case timeout = "Timeout"

    var code: Int {
      switch self {
      case .badRequest: 400
      case .unauthorized: 401
      case .forbidden: 403
      case .notFound: 404
      case .methodNotAllowed: 405
      case .notAcceptable: 406
      case .alreadyExists, .conflict: 409
      case .expired: 410
      case .tooLarge: 413
      case .unsupportedMediaType: 415
      case .invalid: 422
      case .tooManyRequests: 429
      case .internalError: 500
      case .unavailable: 503
      case .timeout: 504
      }
    }
  }

  struct Cause {
    var reason = "FieldValueInvalid"
    let field: String
    let message: String
  }

  let reason: Reason
  let message: String
  private var details: JSONValue?

  init(_ reason: Reason, _ message: String, causes: [Cause] = []) {
    self.reason = reason
    self.message = message
    let items = causes.map { JSONValue.stringMap(["reason": $0.reason, "field": $0.field, "message": $0.message]) }
    if !items.isEmpty { details = ["causes": .array(items)] }
  }

  /// `virtualservices.networking.istio.io "reviews" not found`
  init(_ reason: Reason, _ resource: Resource, _ name: String, _ predicate: String, causes: [Cause] = []) {
    self.init(reason, "\(resource.qualifiedName) \"\(name)\" \(predicate)", causes: causes)
    let kind = reason == .invalid ? resource.kind : resource.plural
    var subject: JSONValue = ["name": .string(name), "group": .string(resource.group), "kind": .string(kind)]
    subject[at: "causes"] = details?["causes"]
    details = subject
  }

  static func invalid(_ resource: Resource, _ name: String, _ causes: [Cause]) -> StatusError {
    let all = causes.map { "\($0.field): \($0.message)" }.joined(separator: ", ")
    return StatusError(.invalid, resource, name, "is invalid: \(all)", causes: causes)
  }

  static func modified(_ resource: Resource, _ name: String) -> StatusError {
    StatusError(.conflict, resource, name, "has been modified; apply your changes to the latest version and try again")
  }

  static func unconfirmed(at node: NodeName) -> StatusError {
    StatusError(
      .unavailable, "node \(node) reaches no quorum, and so cannot tell whether this kubeconfig was revoked; use another node")
  }

  static let unknownPath = StatusError(.notFound, "the server could not find the requested resource")

  var json: JSONValue {
    var status: JSONValue = [
      "kind": "Status", "apiVersion": "v1", "metadata": [:], "status": "Failure", "code": .integer(reason.code),
      "reason": .string(reason.rawValue), "message": .string(message),
    ]
    status[at: "details"] = details
    return status
  }
}
