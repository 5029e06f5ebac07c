import HTTPCodec
import Primitives
import Synchronization
import Testing

@testable import HTTPClient
@testable import Networking

/// What comes of asking servers in this process.
enum Asking {
  static let host = "bundle.test"

  /// - Parameter addresses: of `host`; other names have none.
  static func send(
    _ request: HTTPClient.Request, _ rules: HTTPClient.Rules, at addresses: [String] = ["127.0.0.1"],
    within limit: Duration = .seconds(10)
  ) async throws -> Result<HTTPClient.Response, HTTPClientError> {
    let loop = try EventLoop(name: "client")
    try loop.start()
    defer { loop.stop() }
    let found = addresses.compactMap { IPAddress($0) }
    let client = HTTPClient(loop: loop) { name, answer in answer(name == host ? found : []) }
    do throws(HTTPClientError) { return .success(try await client.send(request, rules, within: limit)) } catch {
      return .failure(error)
    }
  }

  static func get(
    _ server: TestServer, _ path: String = "/b", rules: HTTPClient.Rules = HTTPClient.Rules(), at host: String = host,
    within limit: Duration = .seconds(10)
  ) async throws -> Result<HTTPClient.Response, HTTPClientError> {
    defer { server.stop() }
    let url = try HTTPURL(parsing: "http://\(host):\(server.port)\(path)")
    return try await send(HTTPClient.Request(url), rules, within: limit)
  }

  static func expect(_ result: Result<HTTPClient.Response, HTTPClientError>, failsWith reason: String) {
    switch result {
    case .success(let response): Issue.record("answered: \(response.status), \(response.body.count) bytes")
    case .failure(let error): #expect(error.description.contains(reason), "\(error)")
    }
  }
}

extension Result<HTTPClient.Response, HTTPClientError> {
  var text: String? { (try? get()).map { String(decoding: $0.body, as: UTF8.self) } }
  var cause: HTTPClientError.Cause? { if case .failure(let error) = self { error.cause } else { nil } }
}

/// Requests and answers of HTTP/1.1, without TLS.
@Suite struct HTTPClientTests {
  private func server(_ answer: TestServer.Answer) throws -> TestServer { try TestServer(nil) { _ in answer } }

  @Test func `a request has method, headers and a body, and its answer whatever status`() async throws {
    let server = try server(.text("HTTP/1.1 418 Teapot\r\nX-A: b\r\ncontent-length: 2\r\n\r\nno"))
    defer { server.stop() }
    let url = try HTTPURL(parsing: "http://\(Asking.host):\(server.port)/c?d=e")
    let request = HTTPClient.Request(
      url, method: "POST", headers: [HTTPField("X-F", "g"), HTTPField("host", "other")], body: Array("body".utf8))
    let response = try await Asking.send(request, HTTPClient.Rules()).get()
    #expect(response.status == 418 && response.header("x-a") == "b" && response.body == Array("no".utf8))
    let heard = try #require(server.requests.first)
    #expect(heard.hasPrefix("POST /c?d=e HTTP/1.1\r\nhost: bundle.test:\(server.port)\r\nx-f: g\r\n"))
    #expect(heard.contains("content-length: 4\r\nconnection: close\r\n\r\nbody") && !heard.contains("other"))
  }

  @Test func `a request that would split is not sent`() async throws {
    let url = try HTTPURL(parsing: "http://127.0.0.1:9/")
    for request in [
      HTTPClient.Request(url, headers: [HTTPField("a", "b\r\nc: d")]), HTTPClient.Request(url, method: "GET / HTTP/1.1\r\n"),
    ] { Asking.expect(try await Asking.send(request, HTTPClient.Rules()), failsWith: "cannot be sent") }
  }

  @Test func `a body may come in chunks, with trailers, or end with the connection`() async throws {
    for head in ["transfer-encoding: chunked\r\n\r\n3\r\none\r\n0\r\nx-a: b\r\n\r\n", "x-a: b\r\n\r\none"] {
      let server = try server(.text("HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\n" + head))
      let response = try await Asking.get(server).get()
      #expect(response.body == Array("one".utf8) && response.header("x-a") == "b")
    }
  }

  @Test func `an answer to HEAD has no body`() async throws {
    let server = try server(.text("HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\n"))
    defer { server.stop() }
    let url = try HTTPURL(parsing: "http://127.0.0.1:\(server.port)/")
    #expect(try await Asking.send(HTTPClient.Request(url, method: "HEAD"), HTTPClient.Rules()).text == "")
  }

  @Test func `a body that is too large is refused, or cut where that will do`() async throws {
    for head in ["content-length: 100000000\r\n\r\n", "\r\n", "transfer-encoding: chunked\r\n\r\n5f5e100\r\n"] {
      let answer = TestServer.Answer.floods(Array("HTTP/1.1 200 OK\r\n\(head)".utf8))
      var rules = HTTPClient.Rules(bodyBytesMax: 1000)
      Asking.expect(try await Asking.get(try server(answer), rules: rules), failsWith: "body_too_large")
      rules.cutsBody = true
      #expect(try await Asking.get(try server(answer), rules: rules).text == String(repeating: "a", count: 1000))
    }
  }

  @Test func `heads without end are not read on`() async throws {
    let interim = Array(String(repeating: "HTTP/1.1 100 Continue\r\n\r\n", count: 20_000).utf8)
    let lines = Array(("HTTP/1.1 200 OK\r\n" + String(repeating: "a: b\r\n", count: 100_000)).utf8)
    for (bytes, reason) in [(interim, "too large"), (lines, "too_")] {
      Asking.expect(
        try await Asking.get(try server(.bytes(bytes)), rules: HTTPClient.Rules(bodyBytesMax: 1000)), failsWith: reason)
    }
  }

  @Test func `an answer that was cut is none`() async throws {
    for bytes in [
      "HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nhalf", "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n8\r\nhalf",
      "HTTP/1.1 200",
    ] { Asking.expect(try await Asking.get(try server(.text(bytes))), failsWith: "the answer was cut") }
    Asking.expect(try await Asking.get(try server(.text(""))), failsWith: "ended without an answer")
  }

  @Test(arguments: [
    ("SSH-2.0-x\r\n\r\n", "malformed_status_line"),
    ("HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\n", "repeated_content_length"),
    ("HTTP/1.1 200 OK\r\ncontent-length: 1\r\ntransfer-encoding: chunked\r\n\r\n", "length_and_transfer_encoding"),
    ("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nx\r\n", "malformed_chunk_size"),
    ("HTTP/1.1 200 OK\r\na b: c\r\n\r\n", "malformed_header"),
  ])
  func `wrong framing is refused`(answer: String, reason: String) async throws {
    Asking.expect(try await Asking.get(try server(.text(answer))), failsWith: reason)
  }

  @Test func `slow servers have as long as there is, whatever they do`() async throws {
    let head = Array("HTTP/1.1 200 OK\r\n\r\n".utf8)
    for answer in [TestServer.Answer.silence, .drips(head)] {
      let result = try await Asking.get(try server(answer), within: .milliseconds(300))
      Asking.expect(result, failsWith: "no answer within 0.3 seconds")
    }
    // What drips into nothing is refused as soon as it is no head.
    Asking.expect(try await Asking.get(try server(.drips([]))), failsWith: "malformed_status_line")
  }

  @Test func `who gives up does not wait, and the connection ends`() async throws {
    let ended = AsyncStream.makeStream(of: Void.self)
    let server = try TestServer(nil, protocols: []) { connection in
      while !connection.read().isEmpty { ended.continuation.yield() }
      ended.continuation.finish()
    }
    defer { server.stop() }
    let loop = try EventLoop(name: "client")
    try loop.start()
    defer { loop.stop() }
    let client = HTTPClient(loop: loop) { _, answer in answer([]) }
    let request = HTTPClient.Request(try HTTPURL(parsing: "http://127.0.0.1:\(server.port)/"))
    let task = Task { () throws(HTTPClientError) -> HTTPClient.Response in
      try await client.send(request, within: .seconds(3600))
    }
    var heard = ended.stream.makeAsyncIterator()
    await heard.next()
    task.cancel()
    let result = await task.result
    #expect(throws: HTTPClientError.self) { try result.get() }
    while await heard.next() != nil {}
  }

  // MARK: Addresses

  @Test func `addresses are tried in turn, and the last failure is told`() async throws {
    let server = try server(.ok([0x61]))
    defer { server.stop() }
    let request = HTTPClient.Request(try HTTPURL(parsing: "http://\(Asking.host):\(server.port)/"))
    #expect(try await Asking.send(request, HTTPClient.Rules(), at: ["127.0.0.9", "127.0.0.8", "127.0.0.1"]).text == "a")
    Asking.expect(try await Asking.send(request, HTTPClient.Rules(), at: ["127.0.0.9", "127.0.0.8"]), failsWith: "127.0.0.8")
    Asking.expect(try await Asking.send(request, HTTPClient.Rules(), at: []), failsWith: "no address")
  }

  /// The first one's queue is full: the kernel answers nobody.
  @Test func `an address that does not answer leaves time for the next`() async throws {
    let server = try server(.ok([0x61]))
    defer { server.stop() }
    let full = SocketAddress.ip(try #require(IPAddress("127.0.0.9")), port: server.port)
    let listener = try Listener(on: full, backlog: 0)
    let one = try Socket.connect(to: full)
    let two = try Socket.connect(to: full)
    let three = try Socket.connect(to: full)
    let request = HTTPClient.Request(try HTTPURL(parsing: "http://\(Asking.host):\(server.port)/"))
    // The second address has half of the limit, which a busy machine may need to be longer.
    var text: String?
    for limit in [Duration.seconds(1), .seconds(4), .seconds(16)] where text == nil {
      text = try await Asking.send(request, HTTPClient.Rules(), at: ["127.0.0.9", "127.0.0.1"], within: limit).text
    }
    #expect(text == "a")
    #expect([one.descriptor, two.descriptor, three.descriptor, listener.descriptor].allSatisfy { $0 >= 0 })
  }

  /// The server is this test's own; nothing reaches it.
  @Test func `a name that leads to a refused address is not asked, unless it is an exception`() async throws {
    var rules = HTTPClient.Rules()
    rules.addresses = .outward()
    let server = try server(.ok([0x61]))
    let refused = try await Asking.get(server, rules: rules)
    Asking.expect(refused, failsWith: "127.0.0.1 is a loopback address")
    #expect(refused.cause == .refusedAddress && server.requests.isEmpty)
    rules.addresses = .outward(exceptions: ["Bundle.Test"])
    var short = rules
    short.bodyBytesMax = 1
    #expect(try await Asking.get(try self.server(.ok([0x61, 0x62])), rules: short).cause == .other)
    #expect(try await Asking.get(try self.server(.ok([0x61])), rules: rules).text == "a")
  }

  // MARK: Redirects

  @Test func `redirects are followed where the caller asks, so often, and never to a refused address`() async throws {
    let cases: [(path: String, expected: String?, reason: String)] = [
      ("/once", "here", ""), ("/thrice", "here", ""), ("/absolute", "here", ""), ("/for-ever", nil, "more than 3 redirects"),
      ("/nowhere", nil, "without saying where"), ("/relative", "here", ""), ("/file", nil, "not followed"),
      ("/refused", nil, "a loopback address"),
    ]
    var rules = HTTPClient.Rules()
    rules.redirectsMax = 3
    rules.addresses = .outward(exceptions: [Asking.host])
    for item in cases {
      let result = try await Asking.get(try redirecting(), item.path, rules: rules)
      if let expected = item.expected {
        #expect(result.text == expected, "\(item.path)")
      } else {
        Asking.expect(result, failsWith: item.reason)
      }
    }
    #expect(try await Asking.get(try redirecting(), "/once").get().status == 302)
  }

  private func redirecting() throws -> TestServer {
    let port = Mutex<UInt16>(0)
    let server = try TestServer(nil) { head in
      func moved(_ location: String, _ status: Int = 302) -> TestServer.Answer {
        .text("HTTP/1.1 \(status) Moved\r\nlocation: \(location)\r\ncontent-length: 0\r\n\r\n")
      }
      let path = String(head.dropFirst(4).prefix { $0 != " " })
      return switch path {
      case "/here": .ok(Array("here".utf8))
      case "/once": moved("/here")
      case "/thrice": moved("/twice", 307)
      case "/twice": moved("/once", 308)
      case "/absolute": moved("http://\(Asking.host):\(port.withLock { $0 })/here", 301)
      case "/refused": moved("http://127.0.0.1:\(port.withLock { $0 })/here")
      case "/for-ever": moved("/for-ever")
      case "/relative": moved("here")
      case "/file": moved("file:///etc/hostname")
      default: .text("HTTP/1.1 302 Moved\r\ncontent-length: 0\r\n\r\n")
      }
    }
    port.withLock { $0 = server.port }
    return server
  }

  @Test func `credentials stay with the server that they are for`() throws {
    let request = HTTPClient.Request(
      try HTTPURL(parsing: "https://a/b"), headers: [HTTPField("authorization", "c"), HTTPField("accept", "d")])
    func next(_ location: String) throws -> HTTPClient.Request? {
      try request.redirected(by: HTTPClient.Response(status: 302, headers: [HTTPField("location", location)]))
    }
    #expect(try next("/e")?.headers.map(\.name) == ["authorization", "accept"])
    #expect(try next("https://f/")?.headers.map(\.name) == ["accept"])
    #expect(throws: HTTPClientError.self) { try next("http://a/") }
    var post = request
    post.method = "POST"
    #expect(try post.redirected(by: HTTPClient.Response(status: 302, headers: [HTTPField("location", "/")])) == nil)
  }
}
