import HTTPClient
import HTTPCodec
import Primitives

/// One call of `grpc.health.v1.Health/Check` (gRPC health-checking protocol).
enum GRPCHealth {
  static let path = "/grpc.health.v1.Health/Check"
  static let rules = {
    var rules = HTTPClient.Rules(bodyBytesMax: 16 * 1024)
    rules.version = .http2
    return rules
  }()

  static func request(_ url: HTTPURL, service: String) -> HTTPClient.Request {
    var message = ByteWriter()
    // HealthCheckRequest { service = 1: a string }; an empty one is left out.
    if !service.isEmpty {
      message.uint8(0x0A)
      message.string(service)
    }
    var frame = ByteWriter()
    frame.uint8(0)
    frame.uint32(UInt32(truncatingIfNeeded: message.bytes.count))
    frame.raw(message.bytes)
    return HTTPClient.Request(
      url, method: "POST", headers: [HTTPField("content-type", "application/grpc"), HTTPField("te", "trailers")],
      body: frame.bytes)
  }

  static func verdict(_ response: HTTPClient.Response) -> HealthVerdict {
    guard response.status == 200 else { return .unhealthy("answered with \(response.status)") }
    switch response.header("grpc-status") {
    case "0", nil: break
    // NOT_FOUND and UNIMPLEMENTED.
    case "5", "12": return .unhealthy("no health service, or not this one")
    case let code?: return .unhealthy("gRPC status \(code.prefix(20))")
    }
    let body = response.body
    guard !body.isEmpty else { return .unhealthy("no health service, or not this one") }
    guard body.count >= 5, body[0] == 0 else { return .unhealthy("an answer of another form") }
    let length = body[1..<5].reduce(0) { $0 << 8 | Int($1) }
    guard body.count - 5 == length else { return .unhealthy("an answer of another form") }
    // HealthCheckResponse { status = 1: an enum }; an absent field is UNKNOWN.
    let fields = body[5...]
    guard fields.first == 0x08, let status = fields.dropFirst().first else { return .unhealthy("status UNKNOWN") }
    return switch status {
    case 1: .healthy
    case 2: .unhealthy("status NOT_SERVING")
    default: .unhealthy("status \(status)")
    }
  }
}
