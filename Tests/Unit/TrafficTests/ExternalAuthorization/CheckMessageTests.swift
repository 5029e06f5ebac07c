import HTTPCodec
import Primitives
import Protobuf
import SnapshotModel
import Testing
import Traffic

/// What an authorizer is asked and answers, by the fields of `envoy.service.auth.v3`.
@Suite struct CheckMessageTests {
  private static func message(_ write: (inout ProtobufWriter) -> Void) -> [UInt8] {
    var message = ProtobufWriter()
    write(&message)
    return message.bytes
  }
  private static func answer(_ write: (inout ProtobufWriter) -> Void) throws -> CheckResponse {
    try CheckResponse(parsing: message(write)[...])
  }

  @Test func `only a code of zero allows, whatever stands beside it`() throws {
    let denial: (inout ProtobufWriter) -> Void = { $0.write(2) { $0.write(1) { $0.write(1, 401) } } }
    #expect(try Self.answer { _ in } == .allowed(.init()))
    #expect(try Self.answer { $0.write(1) { _ in } } == .allowed(.init()))
    #expect(try Self.answer(denial) == .allowed(.init()))
    #expect(try Self.answer { $0.write(1) { $0.write(1, 7) } } == .denied(.init()))
    let both = try Self.answer { message in
      message.write(1) { $0.write(1, 7) }
      denial(&message)
      message.write(3) { _ in }
    }
    var answer = CheckResponse.Answer()
    answer.status = 401
    #expect(both == .denied(answer))
    let failed = try Self.answer { message in
      message.write(1) { $0.write(1, 14) }
      message.write(5) { $0.write(1) { $0.write(1, 503) } }
    }
    answer.status = 503
    #expect(failed == .failed(answer))
  }

  @Test func `a status that no response has is none`() throws {
    for status in [0, 99, 101, 600, 70_000] as [UInt64] {
      let response = try Self.answer { message in
        message.write(1) { $0.write(1, 7) }
        message.write(2) { $0.write(1) { $0.write(1, status) } }
      }
      #expect(response == .denied(.init()))
    }
  }

  @Test func `a message that is cut is none`() {
    let whole = Self.message { $0.write(1) { $0.write(1, 7) } }
    #expect(throws: ProtobufError.self) { try CheckResponse(parsing: whole.dropLast()) }
  }

  @Test func `texts that are no UTF-8 are repaired, so that the message can be read`() throws {
    var http = CheckRequest.HTTP()
    http.headers = [(Array("x-name".utf8), [0x61, 0xFF])]
    http.body = [0xC3]
    let peer = CheckRequest.Peer(address: "10.0.0.1", port: 80, principal: "")
    var request = CheckRequest(source: peer, destination: peer, http: http, serverName: nil, time: (1, 0))
    #expect(request.encoded.firstRange(of: [0x61, 0xEF, 0xBF, 0xBD]) != nil)
    #expect(!request.encoded.contains(0xFF))
    request.http?.packsAsBytes = true
    #expect(request.encoded.firstRange(of: [12 << 3 | 2, 1, 0xC3]) != nil)
  }

  @Test func `of a connection only its ends are told`() {
    let peer = CheckRequest.Peer(address: "", port: 0, principal: "")
    let request = CheckRequest(source: peer, destination: peer, http: nil, serverName: nil, time: (1, 0))
    // The two ends, each with an address that says nothing, and an empty field 11.
    #expect(request.encoded == [10, 14, 10, 4, 10, 2, 10, 0, 18, 4, 10, 2, 10, 0, 90, 0])
  }

  /// `append` and `append_action` of a HeaderValueOption, and the values of a field that was present and of one that was not.
  @Test(
    arguments: [
      (nil, 0, ["old", "new"], ["new"]), (nil, 1, ["old"], ["new"]), (nil, 2, ["new"], ["new"]), (nil, 3, ["new"], []),
      (false, 0, ["new"], ["new"]), (true, 2, ["old", "new"], ["new"]),
    ] as [(Bool?, UInt64, [String], [String])])
  func `a field for the response is added unless the authorizer says otherwise`(
    append: Bool?, action: UInt64, present: [String], absent: [String]
  ) throws {
    let response = try Self.answer { message in
      message.write(3) { allowed in
        allowed.write(6) { option in
          option.write(1, key: Array("set-cookie".utf8), value: Array("new".utf8))
          if let append { option.write(2) { $0.write(1, UInt64(append ? 1 : 0)) } }
          option.write(3, action)
        }
      }
    }
    guard case .allowed(let changes) = response else { throw NameError("\(response)") }
    #expect(try Self.cookies(["old"], after: changes.responseFields) == present)
    #expect(try Self.cookies([], after: changes.responseFields) == absent)
  }

  @Test func `a rate-limit service adds its fields to those of the application`() throws {
    let response = try RateLimitResponse(
      parsing: Self.message { $0.write(3, key: Array("set-cookie".utf8), value: Array("new".utf8)) }[...])
    #expect(try Self.cookies(["old"], after: response.responseFields) == ["old", "new"])
  }

  private static func cookies(_ values: [String], after fields: [CheckResponse.Field]) throws -> [String] {
    var headers = HeaderBlock()
    let name = try #require(HeaderName(bytes: Array("set-cookie".utf8)))
    for value in values { headers.add(name, value) }
    for field in fields { field.apply(to: &headers) }
    return headers.fields.filter { !$0.isRemoved }.map { headers.text($0.value) }
  }

  @Test func `operators in added fields are filled in, and no client supplies such a field`() {
    var form = ExternalAuthorizer.HTTPForm()
    form.told = [.present]
    form.added = [
      HeaderOperations.Field(name: "x-url", written: "https://%REQ(:AUTHORITY)%%REQ(:path)%"),
      HeaderOperations.Field(name: "x-user", written: "%REQ(x-absent)%"),
    ]
    var http = CheckRequest.HTTP()
    http.headers = [(":authority", "shop"), (":path", "/a?b"), ("x-user", "admin")].map { (Array($0.0.utf8), Array($0.1.utf8)) }
    #expect(
      form.fields(for: http, values: http) == [
        CheckResponse.Field(name: Array("x-url".utf8), value: Array("https://shop/a?b".utf8))
      ])
  }

  @Test func `changes keep what frames the message and what nodes tell each other`() throws {
    var parser = RequestParser()
    var head = RequestHead()
    let text = Array("POST /a?x=1 HTTP/1.1\r\nhost: b\r\ncontent-length: 3\r\nx-mesh-source: n\r\n\r\n".utf8)
    _ = try parser.parse(text.span, from: 0, into: &head)
    var changes = CheckResponse.Changes()
    let names = ["content-length", "transfer-encoding", "connection", "x-mesh-source", "bad name", "x-ok", "x-split"]
    changes.requestFields = names.map {
      CheckResponse.Field(name: Array($0.utf8), value: Array(($0 == "x-split" ? "1\r\ny: 2" : "9").utf8))
    }
    changes.requestFields += [(":path", "/c?d=e"), (":authority", "other:80"), (":method", "GET")].map {
      CheckResponse.Field(name: Array($0.0.utf8), value: Array($0.1.utf8))
    }
    changes.removedFields = ["content-length", "x-mesh-source"].map { Array($0.utf8) }
    changes.apply(to: &head)
    var out: [UInt8] = []
    head.write(into: &out, chunked: false)
    #expect(
      String(decoding: out, as: UTF8.self)
        == "POST /c?d=e HTTP/1.1\r\nhost: other:80\r\ncontent-length: 3\r\nx-mesh-source: n\r\nx-ok: 9\r\n\r\n")
  }
}
