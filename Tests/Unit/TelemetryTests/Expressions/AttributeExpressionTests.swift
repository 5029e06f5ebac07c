import Testing

@testable import Telemetry

/// Conditions and texts over a call, as access-log filters and metric tags have them.
@Suite struct AttributeExpressionTests {
  /// GET /reviews/0?user=jason of productpage, answered 503 after 1.2 s.
  private struct Call: CallAttributes {
    static let fields = [":method": "GET", ":authority": "reviews:9080", "x-user": "jason", "user-agent": "curl/8"]

    func append(_ command: CommandOperator, to out: inout [UInt8]) {
      let text: String? =
        switch command {
        case .field(.request, let name, _, _): Self.fields[String(decoding: name, as: UTF8.self)]
        case .path(_, let hasQuery): hasQuery ? "/reviews/0?user=jason" : "/reviews/0"
        case .bytesSent: "512"
        case .duration(.requestBegan, .now, .nanoseconds): "1200000000"
        case .upstreamCluster: "outbound|9080||reviews.default.svc.cluster.local"
        default: nil
        }
      out += (text ?? "").utf8
    }

    func value(of fact: CallFact) -> AttributeValue {
      switch fact {
      case .responseCode: .int(503)
      case .responseFlags: .int(0)
      case .isMutualTLS, .isInbound: .bool(true)
      case .source(.name): .string("productpage-v1")
      case .source(.label("app")): .string("productpage")
      case .destination(.namespace): .string("default")
      case .source(.node): .string("n1")
      case .source(.namespace): .string("front")
      case .source(.trustDomain), .destination(.trustDomain): .string("shop.test")
      case .filterValue(.metadata(["shop", "plan"]), isOfServer: true): .string("gold")
      case .filterValue(.state("wasm.operation"), isOfServer: false): .string("list")
      default: .missing
      }
    }
  }

  @Test(arguments: [
    ("response.code >= 400", true), ("response.code == 200 || response.code == 503", true), ("response.code < 500", false),
    ("request.method == 'GET' && request.url_path == \"/reviews/0\"", true), ("request.path.startsWith('/reviews')", true),
    ("!request.url_path.endsWith('0')", false), ("request.host.contains('view')", true),
    ("'x-user' in request.headers", true), ("'X-User' in request.headers && !('x-none' in request.headers)", true),
    ("has(request.headers['x-user'])", true), ("has(request.headers.none)", false), ("has(response.grpc_status)", false),
    ("request.headers['x-user'] == 'jason'", true), ("request.method in ['POST', 'PUT']", false),
    ("response.code in [500, 503]", true), ("connection.mtls", true), ("connection.mtls == false", false),
    ("response.code == 503 ? request.method == 'GET' : false", true), ("size(request.method) == 3", true),
    ("request.useragent.lowerAscii().size() > 3", true), ("request.duration > duration('1s')", true),
    ("request.duration > duration('1m')", false), ("response.size / 2 == 256 && response.size % 10 == 2", true),
    ("-1 < 0 && 1 + 2 * 3 == 7 && 7 - 2 - 1 == 4", true), ("xds.cluster_name.contains('reviews')", true),
    ("source.workload == 'productpage-v1' && downstream_peer.labels['app'].value == 'productpage'", true),
    ("destination.namespace != 'default'", false), ("response.flags == 0", true), ("true || false && false", true),
    ("request.method != null", true), ("null == request.method", false), ("request.protocol != null", false),
    ("request.duration.getMilliseconds() == 1200 && request.duration.getSeconds() == 1", true),
    ("downstream_peer.istio_version == node.metadata['ISTIO_VERSION']", true), ("has(upstream_peer.istio_version)", false),
  ])
  func `a condition`(text: String, holds: Bool) throws {
    let expression = try AttributeExpression(text)
    #expect(expression.isCondition)
    #expect(expression.holds(for: Call()) == holds)
  }

  @Test(arguments: [(true, "in"), (false, nil), (nil, "in")] as [(Bool?, String?)])
  func `the direction is that of the side that asks, or else of the call`(isServer: Bool?, value: String?) throws {
    #expect(try AttributeExpression("xds.listener_direction == 1 ? 'in' : nil").text(Call(), isServer: isServer) == value)
  }

  /// As an error in CEL: a side that decides is enough, and nothing else is made of it.
  @Test(arguments: [
    ("request.headers['none'] == 'a'", nil), ("request.headers['none'] != 'a'", nil),
    ("!(request.headers['none'] != 'a')", nil),
    ("request.headers['none'] == 'a' || response.code == 503", "true"),
    ("response.code == 200 && request.headers['none'] == 'a'", "false"), ("response.code / 0 == 1", nil),
    ("9223372036854775807 + 1 > 0", nil), ("int(request.method) == 1", nil),
  ])
  func `what is missing has no value`(text: String, value: String?) throws {
    #expect(try AttributeExpression(text).text(Call()) == value)
  }

  @Test(arguments: [
    ("request.host", "reviews:9080"), ("response.code", "503"), ("string(response.code / 100) + 'xx'", "5xx"),
    ("'a\\n\\x41' + r'\\n'", "a\nA\\n"), ("request.method == 'GET' ? 'read' : 'write'", "read"), ("1.5 * 2", "3"),
    ("request.duration", "1.2s"), ("double('0.5')", "0.5"),
  ])
  func `a text`(text: String, value: String) throws {
    let expression = try AttributeExpression(text)
    #expect(expression.text(Call()) == value)
    #expect(expression.constantText == (text.contains("re") ? nil : value))
  }

  @Test(arguments: [
    ("response.cod >= 400", "did you mean response.code?"), ("production", "'production'"), ("response.code = 200", "=="),
    ("response.code == '200'", "a number is compared with a text"), ("response.code && true", "not true or false"),
    ("request.headers == 'a'", "request.headers['name']"), ("'a", "no closing quote"), ("(true", "expected )"),
    ("true true", "'true' is not expected"), ("", "ends where a value is expected"),
    ("request.path.beginsWith('/')", "beginsWith"),
    ("request.path.matches('a')", "not understood here"), ("'a' - 'b'", "has no result"),
    ("'x' in 'xy'", "such as request.headers"),
    (String(repeating: "(", count: 40) + "1", "deeper than 32"), (String(repeating: "!", count: 40) + "true", "signs in a row"),
    (Array(repeating: "true", count: 200).joined(separator: "||"), "more than 256"),
    ("'" + String(repeating: "x", count: 4096) + "'", "more than 4096 bytes"),
  ])
  func `what is wrong is said`(text: String, reason: String) {
    #expect { try AttributeExpression(text) } throws: { error in
      (error as? AttributeExpressionError)?.description.contains(reason) ?? false
    }
  }

  @Test func `secrets are tested, not shown`() throws {
    #expect(try AttributeExpression("request.headers['Authorization']").readsSecrets)
    #expect(try !AttributeExpression("'authorization' in request.headers || has(request.headers['cookie'])").readsSecrets)
    #expect(try AttributeExpression("response.headers['x'] == ''").asksForPast)
  }

  @Test(arguments: [
    ("node.metadata['NAMESPACE']", "front default"), ("xds.node.metadata.LABELS['app']", "productpage -"),
    ("filter_state.downstream_peer.workload", "productpage-v1 productpage-v1"),
    ("filter_state['downstream_peer'].labels['app'].upperAscii()", "PRODUCTPAGE PRODUCTPAGE"),
    ("metadata.filter_metadata['shop']['plan']", "- gold"), ("'plan' in metadata.filter_metadata.shop", "false true"),
    ("filter_state['wasm.operation']", "list -"), ("node.metadata['MESH_ID']", "shop.test shop.test"),
  ])
  func `attributes of a sidecar are those of the workload that asks`(text: String, ofClientAndServer: String) throws {
    let expression = try AttributeExpression(text)
    let found = [false, true].map { expression.text(Call(), isServer: $0) ?? "-" }
    #expect(found.joined(separator: " ") == ofClientAndServer)
  }

  @Test func `an unknown attribute may be allowed, and then has no value`() throws {
    let expression = try AttributeExpression("has(api.version) ? api.version : request.method", allowsUnknown: true)
    #expect(expression.text(Call()) == "GET" && expression.unknownAttributes.count == 2)
  }
}
