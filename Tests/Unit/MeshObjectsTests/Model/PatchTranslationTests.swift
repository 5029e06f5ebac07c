import FoundationEssentials
import SnapshotModel
import TestSupport
import Testing

@testable import MeshObjects

@Suite struct PatchTranslationTests {
  private static func object(_ patches: String..., name: String = "a") -> String {
    "{apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, metadata: {name: \(name)}, "
      + "spec: {configPatches: [\(patches.joined(separator: ", "))]}}\n---\n"
  }

  private static func patch(_ target: String, _ operation: String, _ value: String, match: String = "") -> String {
    "{applyTo: \(target), match: {\(match)}, patch: {operation: \(operation), value: {\(value)}}}"
  }

  private static func filter(_ name: String, _ settings: String, match: String = "") -> String {
    patch("HTTP_FILTER", "INSERT_BEFORE", "name: envoy.filters.http.\(name), typed_config: {\(settings)}", match: match)
  }

  private static let script = filter("lua", "inline_code: '-- a'")

  private static func effects(_ patch: String) throws -> PatchEffects {
    let changeSet = Fixture.changeSet(object(patch))
    try #require(changeSet.findings.isEmpty, "\(changeSet.findings)")
    guard case .envoyFilter(let filter)? = changeSet.objects.first?.spec else { return PatchEffects() }
    return filter.patches[0].effects
  }

  @Test func `the manual has the table of the code`() throws {
    let page = try String(contentsOf: Repository.root.appending(path: "docs/tasks/envoy-patches.md"), encoding: .utf8)
    #expect(page.contains("\n\n\(PatchTranslation.table)\n"), "docs/tasks/envoy-patches.md needs:\n\(PatchTranslation.table)")
  }

  @Test func `an authorizer reads alike in every spelling`() throws {
    let cluster = "'outbound|8080||login.default.svc.cluster.local'"
    let snake =
      "status_on_error: {code: 504}, http_service: {server_uri: {uri: 'http://a', cluster: \(cluster), timeout: 10s}, "
      + "authorization_response: {allowed_upstream_headers: {patterns: [{exact: user}, {prefix: x-}]}}}"
    let camel =
      "statusOnError: {code: GatewayTimeout}, httpService: {serverUri: {cluster: \(cluster), timeout: {seconds: '10'}}, "
      + "authorizationResponse: {allowedUpstreamHeaders: {patterns: [{safeRegex: {regex: ^User$}}, {prefix: X-}]}}}"
    let type = "type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz"
    let values = [
      "name: own, typed_config: {'@type': \(type), \(snake)}", "name: envoy.ext_authz, config: {\(camel)}",
      "name: own, typedConfig: {'@type': type.googleapis.com/udpa.type.v1.TypedStruct, typeUrl: \(type), value: {\(camel)}}",
    ]
    let read = try values.map { try Self.effects(Self.patch("HTTP_FILTER", "INSERT_FIRST", $0))[InsertedAuthorizer.self] }
    #expect(Set(read).count == 1)
    let authorizer = try #require(read[0]).authorizer
    #expect(authorizer.service == CalledService(host: "login.default.svc.cluster.local", port: 8080))
    #expect(authorizer.statusOnError == 504 && authorizer.timeout == .seconds(10))
  }

  @Test(arguments: [
    ("local: {filename: /opt/a.wasm}", "file:///opt/a.wasm"),
    ("remote: {http_uri: {uri: 'https://a.test/b'}}", "https://a.test/b"),
  ])
  func `a module is that of a WasmPlugin`(code: String, url: String) throws {
    let text = "{'@type': type.googleapis.com/google.protobuf.StringValue, value: 'a: b'}"
    let config =
      "config: {root_id: own, fail_open: true, configuration: \(text), vm_config: {configuration: c, code: {\(code)}}}"
    var plugin = WasmPlugin(module: ModuleSource(url: url, sha256: nil))
    (plugin.rootID, plugin.configuration, plugin.vmConfiguration) = ("own", Array("a: b".utf8), Array("c".utf8))
    #expect(try Self.effects(Self.filter("wasm", config)).code == [ExtensionFilter(.wasm(plugin), failStrategy: .open)])
  }

  @Test(arguments: [
    (filter("cors", ""), "configPatches[1]", "write corsPolicy of a VirtualService"),
    (patch("HTTP_ROUTE", "MERGE", "route: {timeout: 1s, prefixRewrite: /}"), "route.prefixRewrite", "write rewrite of"),
    (patch("HTTP_ROUTE", "INSERT_FIRST", "redirect: {}, match: {}"), "configPatches[1]", "write redirect of"),
    (filter("lua", "inline_code: a", match: "proxy: {proxyVersion: '^1\\.9'}"), "configPatches[1]", "does not match 1."),
    (filter("lua", "inline_code: a", match: "proxy: {metadata: {A: b}}"), "configPatches[1]", "workloadSelector"),
    (filter("lua", "inline_code: a", match: "listener: {filterChain: {filter: {name: a}}}"), "configPatches[1]", "only envoy."),
  ])
  func `a patch or field without effect is named`(patch: String, place: String, advice: String) {
    let findings = Fixture.changeSet(Self.object(Self.script, patch)).findings
    #expect(findings.map(\.code) == [Finding.Code.notEnforced], "\(findings)")
    #expect(findings.allSatisfy { $0.path.description.hasSuffix(place) && $0.reason.contains(advice) }, "\(findings)")
  }

  private static func module(digest: String) -> String {
    filter("wasm", "config: {vm_config: {code: {remote: {http_uri: {uri: 'https://a.test/b'}, sha256: '\(digest)'}}}}")
  }

  private static func reply(_ settings: String) -> String {
    patch("NETWORK_FILTER", "MERGE", "name: envoy.http_connection_manager, typed_config: {local_reply_config: {\(settings)}}")
  }

  private static let malformed: [(patch: String, field: String)] = [
    (filter("local_ratelimit", "token_bucket: {max_tokens: 1}"), "fill_interval"),
    (filter("local_ratelimit", "tokenBucket: {fillInterval: 1s}"), "max_tokens"),
    (filter("local_ratelimit", "descriptors: [{entries: [{key: a}]}]"), "token_bucket"),
    (module(digest: "sha256:" + String(repeating: "a", count: 64)), "sha256"),
    (module(digest: String(repeating: "z", count: 64)), "sha256"),
    (filter("ext_authz", #"http_service: {path_prefix: "/a\r\nb", server_uri: {cluster: a}}"#), "path_prefix"),
    (reply(#"body_format: {text_format: a, content_type: "a/b\n"}"#), "content_type"),
    (
      reply(#"mappers: [{filter: {response_flag_filter: {}}, headers_to_add: [{header: {key: a, value: "1\r\nb: 2"}}]}]"#),
      "value"
    ),
  ]

  @Test(arguments: malformed) func `a malformed field is refused`(patch: String, field: String) {
    let findings = Fixture.changeSet(Self.object(patch)).findings
    #expect(findings.contains { $0.severity == .error && $0.path.description.hasSuffix(field) }, "\(findings)")
  }

  @Test(arguments: ["", "nil"]) func `a module may say that it has no digest`(digest: String) throws {
    #expect(
      try Self.effects(Self.module(digest: digest)).code.map(\.module) == [ModuleSource(url: "https://a.test/b", sha256: nil)])
  }

  @Test func `a prefix within server_uri is named, and left out as by Istio`() {
    let patch = Self.filter("ext_authz", "http_service: {server_uri: {uri: 'http://a', cluster: a, path_prefix: /check}}")
    #expect(Fixture.changeSet(Self.object(patch)).findings.map(\.code) == [Finding.Code.schemaWarning])
  }

  @Test func `the patches of an object have a limit`() {
    let patches = Array(
      repeating: Self.patch("HTTP_ROUTE", "MERGE", "route: {timeout: 1s}"), count: ConfigLimits.patchesMax + 1)
    #expect(Fixture.changeSet(Self.object(patches.joined(separator: ", "))).findings.map(\.reason) == ["at most 1024 patches"])
  }

  @Test(arguments: [(15, false), (17, true)])
  func `the patches of all objects share the budget`(count: Int, isRefused: Bool) {
    let mesh =
      "{apiVersion: v1, kind: ConfigMap, metadata: {name: istio, namespace: istio-system, "
      + "annotations: {\(CompileBudget.annotation): '1'}}, data: {mesh: '{}'}}"
    let patches = Array(repeating: Self.patch("HTTP_ROUTE", "MERGE", "route: {timeout: 1s}"), count: count)
    let plan = Plan(
      applying: Fixture.changeSet(Self.object(patches.joined(separator: ", "))), to: Fixture.stored(mesh),
      settings: ReferenceRules.Settings())
    #expect(plan.findings.contains { $0.severity == .error && $0.reason.contains("patches × workloads") } == isRefused)
  }

  @Test(
    arguments: [
      ("", true), ("context: GATEWAY, listener: {portNumber: 80}", true), ("context: SIDECAR_INBOUND", false),
      ("listener: {portNumber: 81}", false), ("listener: {filterChain: {sni: a.test}}", false),
      ("proxy: {metadata: {NAME: a}}", false),
    ], ["proxyVersion: '^1\\.9'", "metadata: {ISTIO_VERSION: 1.9.0}"])
  func `a guard for another version needs a variant that holds wherever it would`(variant: (String, Bool), proxy: String) {
    let guards = ["context: GATEWAY, listener: {portNumber: 80}, proxy: {\(proxy)}", variant.0].map {
      Self.filter("ext_authz", "grpc_service: {envoy_grpc: {cluster_name: a}}", match: $0)
    }
    #expect(Fixture.changeSet(Self.object(guards[0], guards[1])).hasErrors != variant.1)
  }

  @Test func `a stored patch that an earlier release did not read still loads, without effect`() throws {
    let text = Self.object(Self.patch("VIRTUAL_HOST", "MERGE", "request_headers_to_remove: [name]"))
    let canonical = String(decoding: try #require(Fixture.stored(text).first).object.canonical, as: UTF8.self)
    #expect(Fixture.changeSet(text.replacing("[name]", with: "[host]")).hasErrors)
    #expect(try !MeshObject.decode(canonical: Array(canonical.replacing("[\"name\"]", with: "[\"host\"]").utf8)).isEnforced)
  }

  @Test(arguments: [
    (patch("HTTP_ROUTE", "MERGE", "typed_per_filter_config: {envoy.lua: {disabled: true}}"), script),
    (
      patch("HTTP_ROUTE", "MERGE", "typed_per_filter_config: {envoy.lua: {name: b}}"),
      filter("lua", "source_codes: {b: {inline_string: '-- b'}}")
    ),
    (filter("grpc_web", "", match: "listener: {filterChain: {filter: {subFilter: {name: envoy.lua}}}}"), script),
    (patch("HTTP_FILTER", "ADD", "name: own, config_discovery: {}"), patch("EXTENSION_CONFIG", "ADD", "name: own")),
    (patch("VIRTUAL_HOST", "MERGE", "rate_limits: [{actions: [{remote_address: {}}]}]"), filter("local_ratelimit", "")),
  ])
  func `a patch that depends on another is named until that is there`(patch: String, needed: String) {
    func missing(over state: String) -> Int {
      let plan = Plan(applying: Fixture.changeSet(Self.object(patch)), to: Fixture.stored(state), settings: .init())
      return plan.findings.count { $0.code == Finding.Code.referenceNotFound }
    }
    #expect(missing(over: "") == 1 && missing(over: Self.object(needed, name: "b")) == 0)
  }

  @Test(arguments: [
    ("name: 'shop.test:80', route: {name: login}", 0), ("name: 'shop.test:8080'", 1), ("name: shop.test", 1),
    ("name: 'other.test:80'", 1), ("route: {name: logout}", 1),
  ])
  func `analyze names a match that no gateway meets`(host: String, count: Int) {
    let version = "apiVersion: networking.istio.io/v1"
    let match = "context: GATEWAY, routeConfiguration: {vhost: {\(host)}}"
    let text =
      Self.object(Self.patch("HTTP_ROUTE", "MERGE", "route: {timeout: 1s}", match: match))
      + "{\(version), kind: Gateway, metadata: {name: a}, spec: {servers: [{port: {number: 80}, hosts: ['*']}]}}\n---\n"
      + "{\(version), kind: VirtualService, metadata: {name: a}, spec: {hosts: [shop.test], http: [{name: login}]}}"
    var input = AnalysisInput()
    input.add(ConfigSource(name: "a.yaml", bytes: Array(text.utf8)))
    #expect(Analyzer.all.filter { $0.name == "envoyfilter.Match" }.flatMap { $0.findings(in: input) }.count == count)
  }

  @Test(arguments: [
    (patch("VIRTUAL_HOST", "MERGE", "include_request_attempt_count: true"), "proxyHeaders.attemptCount"),
    (patch("LISTENER", "MERGE", "per_connection_buffer_limit_bytes: 2000000000"), "1073741824 holds"),
    (
      filter(
        "ext_authz",
        "grpc_service: {envoy_grpc: {cluster_name: 'outbound|80||a.test'}}, with_request_body: {max_request_bytes: 4294967295}"),
      "1073741824 holds"
    ),
  ])
  func `a setting that holds only in part is accepted with a warning`(patch: String, words: String) {
    let changeSet = Fixture.changeSet(Self.object(patch))
    #expect(!changeSet.hasErrors && changeSet.findings.contains { $0.reason.contains(words) }, "\(changeSet.findings)")
  }
}
