import Primitives
import SnapshotModel

extension PatchTranslation {
  static let lua = PatchTranslation(
    .httpFilter("lua", read: { $0.luaScripts() }, readForRoute: { $0.routeScript() }),
    rows: Row(
      purpose: "[Lua](filters.md#lua)", patch: "`HTTP_FILTER` `lua`",
      translated: "`inline_code`; `default_source_code` and `source_codes` that are inline. "
        + "For routes: `disabled`, `name`, `source_code`, `filter_context`"))

  static let scriptMetadata = PatchTranslation(
    .value(of: [.httpRoute, .virtualHost]) { patch, value in
      patch.setsUpRoutes ? value.message("metadata") { $0.message("filter_metadata") { $0.scriptMetadata() } } : nil
    },
    rows: Row(
      purpose: "values for Lua scripts", patch: "`HTTP_ROUTE`, `VIRTUAL_HOST`", translated: "`metadata.filter_metadata`"))

  static let wasm = PatchTranslation(
    .httpFilter("wasm", read: { $0.message("config") { $0.plugin() } }),
    rows: Row(
      purpose: "[WebAssembly](filters.md#webassembly)", patch: "`HTTP_FILTER` `wasm`",
      translated: "`root_id`, `configuration`, `fail_open`, `failure_policy`; of `vm_config`: `code.local.filename`, "
        + "`code.remote`, `environment_variables`"),
    Row(
      purpose: "the settings of any of these filters, apart", patch: "`EXTENSION_CONFIG`",
      translated: "for the `HTTP_FILTER` of the same name that has `config_discovery`"))

  static let processor = PatchTranslation(
    .httpFilter("ext_proc", read: { ProcessorSettings(&$0).filter }, readForRoute: { $0.routeSwitch() }),
    rows: Row(
      purpose: "[external processing](filters.md#external-processing)", patch: "`HTTP_FILTER` `ext_proc`",
      translated: "`grpc_service.envoy_grpc`, `processing_mode`, `allow_mode_override`, `message_timeout`, "
        + "`max_message_timeout`, `failure_mode_allow`; of `mutation_rules`: `allow_all_routing`, `allow_envoy`. "
        + "For routes: `disabled`"))
}

extension Fields {
  fileprivate mutating func luaScripts() -> LuaScripts? {
    // A request is always routed again after a script changes its headers, so this option is redundant.
    ignore("clear_route_cache", "clearRouteCache")
    let usual = envoyString("inline_code").map(Self.script) ?? message("default_source_code") { $0.script() }
    let names = tree("source_codes").entries.map(\.key)
    let named = message("source_codes") { codes in
      names.compactMap { name in codes.message(name) { $0.script() }.map { (name, $0) } }
    }
    // Only inline scripts can be read. If any script is a file, the whole filter is not translated.
    let areNamedScriptsInline: Bool = (named?.count ?? 0) == names.count
    guard areNamedScriptsInline, usual != nil || !tree("default_source_code").exists else { return nil }
    return LuaScripts(usual: usual, named: Dictionary(named ?? []) { $1 })
  }

  fileprivate mutating func routeScript() -> (any PatchSettings)? {
    let name = string("name")
    let inlineScript = message("source_code") { $0.script() }
    if envoyBool("disabled") == true { return DisabledFilter() }
    let context = Self.structure(tree("filter_context")).map(ScriptMetadata.Context.init)
    var effects = PatchEffects()
    if let name {
      effects.append(LuaScripts.Choice(name))
    } else if tree("source_code").exists {
      guard let inlineScript else { return nil }
      effects.append(inlineScript)
    }
    effects.append(context)
    return effects.isEmpty ? UnconfiguredFilter() : effects
  }

  /// Reads the metadata for Lua scripts, ignoring the entries for other Envoy and Istio filters.
  fileprivate mutating func scriptMetadata() -> ScriptMetadata? {
    var byFilter: [String: ScriptMetadata.Values] = [:]
    for name in entries.map(\.key) where name.contains("lua") || !["envoy.", "istio"].contains(where: name.hasPrefix) {
      byFilter[EnvoyFilterName.current(name)] = Self.structure(tree(name))
    }
    return byFilter.isEmpty ? nil : ScriptMetadata(byFilter)
  }

  private static func structure(_ written: DocumentTree) -> ScriptMetadata.Values? {
    guard let text = written.node.map(JSONText.canonical) else { return nil }
    // The enclosing document has already been checked against its limits.
    let limits = JSONValue.Limits(bytes: text.count, depth: ConfigLimits.depthMax, values: text.count)
    guard case .object(let members)? = try? JSONValue(parsing: text, limits: limits) else { return nil }
    return members
  }

  fileprivate mutating func routeSwitch() -> any PatchSettings {
    envoyBool("disabled") == true ? DisabledFilter() : UnconfiguredFilter()
  }

  /// Reads a Lua script from an Envoy `DataSource`.
  private mutating func script() -> ExtensionFilter? {
    let bytes = envoyString("inline_bytes").flatMap { Base64.decode($0) }
    return (envoyString("inline_string") ?? bytes.map { String(decoding: $0, as: UTF8.self) }).map(Self.script)
  }

  private static func script(_ source: String) -> ExtensionFilter { ExtensionFilter(.lua(source), failStrategy: .reload) }

  /// Reads an Envoy Wasm `PluginConfig`.
  fileprivate mutating func plugin() -> ExtensionFilter? {
    ignore("name")
    let machine = message(has("inline_vm_config") ? "inline_vm_config" : "vm_config") { $0.machine() }
    guard var plugin = machine else {
      ignoreOthers()
      return nil
    }
    plugin.rootID = envoyString("root_id") ?? ""
    plugin.configuration = Self.configuration(tree("configuration"))
    let policy: ExtensionFilter.FailStrategy? = envoyString("failure_policy").flatMap {
      ["FAIL_CLOSED": .close, "FAIL_OPEN": .open, "FAIL_RELOAD": .reload][$0]
    }
    let failsOpen = envoyBool("fail_open") ?? false
    return ExtensionFilter(.wasm(plugin), failStrategy: policy ?? (failsOpen ? .open : .close))
  }

  /// An `Any` as Envoy hands it to a plug-in: text and bytes as they are, a structure as JSON.
  private static func configuration(_ written: DocumentTree) -> [UInt8] {
    let value = written.text == nil ? written["value"] : written
    guard let text = value.text else { return value.node.map(JSONText.canonical) ?? [] }
    return written["@type"].text?.hasSuffix(".BytesValue") == true ? Base64.decode(text) ?? [] : Array(text.utf8)
  }

  /// Reads an Envoy Wasm `VmConfig`.
  private mutating func machine() -> WasmPlugin? {
    // Each plug-in has a VM of its own, which compiles the module itself.
    ignore(
      "runtime", "vm_id", "vmId", "allow_precompiled", "allowPrecompiled", "nack_on_code_cache_miss", "nackOnCodeCacheMiss")
    let code = tree("code")
    let variables = tree("environment_variables")
    let file = code["local"]["filename"].text
    let source: ModuleSource
    if let url = code["remote"][snake: "http_uri"]["uri"].text, ["http", "https", "oci"].contains(WrittenURL(url)?.scheme) {
      // Istio's agent treats both "" and "nil" as no digest.
      let digest = code["remote"]["sha256"].text.flatMap { ["", "nil"].contains($0) ? nil : $0.lowercased() }
      if let digest { ModuleSource.check(digest: digest, at: path / "code" / "remote" / "sha256", into: &report) }
      source = ModuleSource(url: url, sha256: digest)
    } else if let file, file.hasPrefix("/"), !file.hasPrefix("/etc/istio/extensions/") {
      source = ModuleSource(url: "file://\(file)", sha256: nil)
    } else {
      let consequence = "a module needs an absolute filename or a URL; for those of Istio itself, write a Telemetry instead"
      report.notEnforced(path / "code", consequence)
      return nil
    }
    var plugin = WasmPlugin(module: source)
    plugin.vmConfiguration = Self.configuration(tree("configuration"))
    plugin.environment = variables[snake: "key_values"].textMap
    plugin.hostVariables = variables[snake: "host_env_keys"].texts
    return plugin
  }
}

private struct ProcessorSettings {
  private(set) var filter: ExtensionFilter?

  init(_ fields: inout Fields) {
    let cluster = fields.tree("grpc_service")[snake: "envoy_grpc"][snake: "cluster_name"].text
    var processor = ExternalProcessor(cluster: cluster ?? "")
    if let timeout = fields.duration(fields.spelling("message_timeout"), min: .zero) { processor.messageTimeout = timeout }
    processor.messageTimeoutMax = fields.duration(fields.spelling("max_message_timeout"), min: .zero) ?? .zero
    processor.allowsModeOverride = fields.bool(fields.spelling("allow_mode_override")) ?? false
    let rules: MutationRules? = fields.object(fields.spelling("mutation_rules"))
    processor.allowsRoutingChanges = rules?.allowsRouting ?? false
    processor.allowsEnvoyHeaders = rules?.allowsEnvoy ?? false
    let failsOpen = fields.bool(fields.spelling("failure_mode_allow")) ?? false
    let modes = fields.tree("processing_mode")
    let onlyObserves = fields.tree("observability_mode").isTrue
    guard cluster != nil, !onlyObserves, let request = Self.mode("request", modes), let response = Self.mode("response", modes)
    else {
      let known = ExternalProcessor.BodyMode.allCases.map(\.rawValue).joined(separator: ", ")
      fields.report.notEnforced(fields.path, "ext_proc needs envoy_grpc, no observability_mode, and body modes among \(known)")
      return
    }
    processor.request = request
    processor.response = response
    filter = ExtensionFilter(.processor(processor), failStrategy: failsOpen ? .open : .close)
  }

  private static func mode(_ message: String, _ modes: DocumentTree) -> ExternalProcessor.Mode? {
    guard let body = ExternalProcessor.BodyMode(rawValue: modes[snake: "\(message)_body_mode"].text ?? "NONE") else {
      return nil
    }
    var mode = ExternalProcessor.Mode()
    mode.sendsHeaders = modes[snake: "\(message)_header_mode"].text != "SKIP"
    mode.sendsTrailers = modes[snake: "\(message)_trailer_mode"].text == "SEND"
    mode.body = body
    return mode
  }

  private struct MutationRules: FieldDecodable {
    let allowsRouting: Bool
    let allowsEnvoy: Bool

    init(_ fields: inout Fields) {
      allowsRouting = fields.tree("allow_all_routing").isTrue
      allowsEnvoy = fields.tree("allow_envoy").isTrue
      fields.reportUntranslated()
    }
  }
}
