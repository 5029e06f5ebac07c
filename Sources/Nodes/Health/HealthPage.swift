import HTTPCodec

/// `/healthz/ready` and `/healthz/live` on the health port.
struct HealthPage {
  let reasonsNotReady: @Sendable () async -> [String]

  func answer(_ request: HTTPRequest) async -> HTTPResponse {
    switch request.path {
    case "/healthz/ready":
      let reasons = await reasonsNotReady()
      if reasons.isEmpty { return HTTPResponse(status: 200, text: "ready\n") }
      return HTTPResponse(status: 503, text: reasons.joined(separator: "\n") + "\n")
    case "/healthz/live": return HTTPResponse(status: 200, text: "alive\n")
    default: return HTTPResponse(status: 404, text: "health is at /healthz/ready and /healthz/live\n")
    }
  }
}
