import FoundationEssentials
import Glibc
import MeshObjects
import TestSupport
import Testing

@testable import Admin

@Suite("What a report leaves out") struct RedactionTests {
  @Test(arguments: [
    ("authorization: Bearer abc", "authorization: Bearer (removed)"),
    (#"{"token":"x1","a":"b"}"#, #"{"token":"(removed)","a":"b"}"#),
    ("GET /a?password=x1&b=2 took 3 ms", "GET /a?password=(removed)&b=(removed) took 3 ms"),
    ("from https://h/k?sv=1&sig=x1: no answer", "from https://h/k?sv=(removed)&sig=(removed) no answer"),
    ("at https://x1@host/path", "at https://(removed)@host/path"),
    ("at https://me:x1@host/path", "at https://(removed)@host/path"), ("with eyJhbGci.eyJpc3Mi.c2Vj now", "with (removed) now"),
    ("-----BEGIN PRIVATE KEY-----\nx1\n-----END PRIVATE KEY-----\nrest", "(removed)\nrest"),
    ("node n1 runs at 127.0.0.1, revision: 7", "node n1 runs at 127.0.0.1, revision: 7"),
  ])
  func `secrets in texts are removed, and nothing else`(text: String, expected: String) {
    #expect(Redaction.hidden(text) == expected)
  }

  @Test func `values of objects are left out unless they are known to be harmless`() throws {
    let text = """
      {kind: RequestAuthentication, spec: {jwtRules: [{issuer: kept, jwks: '{"keys":[{"kty":"oct","k":"x1"}]}'},
        {jwksUri: 'https://kept/keys?X-Amz-Signature=x1'}]}}
      ---
      {kind: VirtualService, metadata: {name: kept, annotations: {note: x1}}, spec: {http: [{
        match: [{uri: {prefix: /kept}, headers: {x-a: {exact: x1}, uri: {exact: x1}}, queryParams: {path: {regex: x1}}}],
        headers: {request: {set: {name: x1, host: x1}}}, directResponse: {body: {string: x1}}}]}}
      ---
      {kind: HTTPRoute, spec: {rules: [{matches: [{path: {value: /kept}, headers: [{name: kept, value: x1}]}],
        filters: [{requestHeaderModifier: {set: [{name: kept, value: x1}]}}]}]}}
      ---
      {kind: AuthorizationPolicy, spec: {rules: [{when: [{key: 'request.headers[x-b]', values: [x1], notValues: [x1]},
        {key: source.namespace, values: [kept]}]}]}}
      ---
      {kind: WasmPlugin, spec: {url: 'oci://kept/a', pluginConfig: {name: x1, pin: 4711, users: [x1]},
        vmConfig: {env: [{name: kept, value: x1}]}}}
      ---
      {kind: EnvoyFilter, spec: {configPatches: [{patch: {value: {name: kept, typed_config: {inlineCode: x1, path: x1}}}}]}}
      ---
      {kind: ConfigMap, data: {other: x1, mesh: 'extensionProviders: [{name: kept, a: {headers: [{name: b, value: x1}]}}]'}}
      """
    let shown = YAMLParser.parse(Array(text.utf8)).documents.map { ObjectRedaction.hidden($0).yaml }.joined()
    #expect(!shown.contains("x1") && !shown.contains("4711"), "\(shown)")
    #expect(shown.split(separator: "kept").count == text.split(separator: "kept").count, "\(shown)")
  }

  @Test func `values under names of secrets are removed wherever they stand`() throws {
    let text = """
      set: {Authorization: x1, x-plain: kept}
      headers: {authorization: {exact: x1}}
      list: [{name: x-api-key, value: x1}, {name: x-user, value: kept}]
      credentialName: kept
      secretRef: {name: kept}
      """
    let document = try #require(YAMLParser.parse(Array(text.utf8)).documents.first)
    let shown = Redaction.hidden(document).yaml
    #expect(!shown.contains("x1") && shown.split(separator: "kept").count == 5, "\(shown)")
  }
}
