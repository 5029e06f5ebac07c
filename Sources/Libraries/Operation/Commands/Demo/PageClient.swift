import HTTPCodec
import Networking
import Primitives

/// A response of the product page, or of anything else that speaks HTTP.
struct PageAnswer: Sendable {
  var status: Int
  var headers: [HTTPField]
  var body: String
  var elapsed: Duration

  /// The cookie named, as `name=value`.
  func cookie(_ name: String) -> String? {
    headers.first { $0.name == "set-cookie" && $0.value.hasPrefix("\(name)=") }.map { String($0.value.prefix { $0 != ";" }) }
  }

  /// Whether the page has its details, its reviews and their ratings.
  var isComplete: Bool {
    [.noStars, .blackStars, .redStars].contains(reviews) && !body.contains("Error fetching product details")
  }

  /// The version of reviews that responded, as the page shows it.
  var reviews: ReviewsSeen {
    if body.contains("text-black-500") { return .blackStars }
    if body.contains("flex gap-x-1 text-red-500") { return .redStars }
    if body.contains("Ratings service is currently unavailable") { return .ratingsUnavailable }
    if body.contains("Error fetching product reviews") { return .unavailable }
    return body.contains("Book Reviews") ? .noStars : .unknown
  }
}

enum ReviewsSeen: String, Sendable, CaseIterable {
  case noStars = "v1, no stars"
  case blackStars = "v2, black stars"
  case redStars = "v3, red stars"
  case ratingsUnavailable = "ratings unavailable"
  case unavailable = "reviews unavailable"
  case unknown = "no product page"
}

/// A blocking HTTP/1.1 client for the demo: one connection a request, as most visitors of a page are new.
struct PageClient: Sendable {
  let address: String
  let port: UInt16
  var timeout: Duration = .seconds(10)
  /// A powered-off host never refuses a connection, so time out quickly and try the next gateway.
  private static let connectTimeout: Duration = .seconds(1)

  /// nil without a complete response.
  func request(_ method: String, _ path: String, headers: [String] = [], body: String = "") -> PageAnswer? {
    if case .answered(let answer) = attempt(method, path, headers: headers, body: body) { return answer }
    return nil
  }

  enum Attempt {
    case answered(PageAnswer)
    /// The connection failed, so nothing was sent.
    case notConnected
    case broken
  }

  func attempt(_ method: String, _ path: String, headers: [String] = [], body: String = "") -> Attempt {
    let start = ContinuousClock.now
    guard let ip = IPAddress(address),
      let connection = try? BlockingConnection(to: .ip(ip, port: port), timeout: timeout, sendTimeout: Self.connectTimeout)
    else { return .notConnected }
    var lines = [
      "\(method) \(path) HTTP/1.1", "host: bookinfo.example:\(port)", "user-agent: mesh-node-demo", "connection: close",
    ]
    lines += headers
    if !body.isEmpty {
      lines += ["content-type: application/x-www-form-urlencoded", "content-length: \(body.utf8.count)"]
    }
    do {
      try connection.send(Array((lines.joined(separator: "\r\n") + "\r\n\r\n" + body).utf8))
      let response = try connection.readResponse(bodyBytesMax: CommandLineLimits.pageBytesMax)
      let page = String(decoding: response.body, as: UTF8.self)
      return .answered(PageAnswer(status: response.status, headers: response.headers, body: page, elapsed: .now - start))
    } catch { return .broken }
  }
}
