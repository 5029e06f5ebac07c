import Primitives
import SnapshotModel

/// `WasmPlugin`.
struct WasmPluginFields: FieldDecodable {
  let value: ProxyExtension
  init(_ fields: inout Fields) {
    let target = PolicyTarget(&fields)
    let module = WasmModule(&fields)
    value = ProxyExtension(module.filter, module, for: target, &fields)
  }
}

/// `TrafficExtension`.
struct ExtensionFields: FieldDecodable {
  let value: ProxyExtension
  init(_ fields: inout Fields) {
    let target = PolicyTarget(&fields)
    let module: WasmModule? = fields.object("wasm")
    let script: String? = fields.object("lua", Self.readScript)
    if (module == nil) == (script == nil), !fields.report.hasErrors {
      fields.error("wasm", "exactly one of wasm and lua is required")
    }
    let filter = module?.filter ?? ExtensionFilter(.lua(script ?? ""), failStrategy: .reload)
    value = ProxyExtension(filter, module, for: target, &fields)
  }

  private static func readScript(_ fields: inout Fields) -> String {
    let source = fields.requiredString("inlineCode")
    if source.utf8.count > 65_536 { fields.error("inlineCode", "at most 65536 bytes") }
    return source
  }
}

extension ProxyExtension {
  /// Reads `phase`, `priority` and `match`.
  fileprivate init(_ filter: ExtensionFilter, _ module: WasmModule?, for target: PolicyTarget, _ fields: inout Fields) {
    let priority = fields.int("priority", in: Int(Int32.min)...Int(Int32.max))
    let matches: [Match] = fields.list("match")
    let phase: Phase = fields.name("phase") ?? .unspecified
    let place: FilterPhase =
      switch phase {
      case .authentication: .authentication
      case .authorization: .authorization
      default: .admitted
      }
    if filter.isNetwork, let skipped = Self.requestsWithoutConnection(matches.map(\.value)) {
      fields.report.notEnforced(fields.path / "match", "a NETWORK plug-in does not see \(skipped); those need type: HTTP")
    }
    self.init(
      target: target, phase: phase, priority: priority,
      binding: FilterBinding(filter, phase: place, matches: matches.map(\.value)),
      pullSecret: module?.pullSecret, pullsAlways: module?.pullsAlways ?? false)
  }

  /// Describes the selected requests that have no connection of their own.
  private static func requestsWithoutConnection(_ matches: [FilterBinding.Match]) -> String? {
    var skipped: [String] = []
    if matches.isEmpty || matches.contains(where: { $0.side != .client }) {
      skipped.append("HTTP requests that a workload receives from the mesh")
    }
    let clients = matches.filter { $0.side != .server }
    if !clients.isEmpty, clients.allSatisfy({ !$0.ports.isEmpty }) {
      skipped.append("HTTP requests that a workload sends to these ports by http_proxy")
    }
    return skipped.isEmpty ? nil : skipped.joined(separator: ", nor ")
  }

  private struct Match: FieldDecodable {
    private enum Mode: String, CaseIterable {
      case undefined = "UNDEFINED"
      case client = "CLIENT"
      case server = "SERVER"
      case clientAndServer = "CLIENT_AND_SERVER"
    }
    let value: FilterBinding.Match
    init(_ fields: inout Fields) {
      let mode: Mode? = fields.name("mode")
      let ports: [PortSelector] = fields.list("ports")
      let side: FilterBinding.Side? =
        switch mode {
        case .client: .client
        case .server: .server
        default: nil
        }
      value = FilterBinding.Match(side: side, ports: ports.map(\.number))
    }
  }
}

/// Where a module comes from and how it is configured.
private struct WasmModule: FieldDecodable {
  private(set) var filter: ExtensionFilter
  let pullSecret: String?
  let pullsAlways: Bool

  private enum PullPolicy: String, CaseIterable {
    case unspecified = "UNSPECIFIED_POLICY"
    case ifNotPresent = "IfNotPresent"
    case always = "Always"
  }
  private enum Filter: String, CaseIterable {
    case unspecified = "UNSPECIFIED_PLUGIN_TYPE"
    case http = "HTTP"
    case network = "NETWORK"
  }

  init(_ fields: inout Fields) {
    var plugin = WasmPlugin(module: Self.source(&fields))
    pullsAlways = Self.pullsAlways(plugin.module, fields.name("imagePullPolicy"))
    pullSecret = Self.name("imagePullSecret", bytesMax: 253, &fields)
    plugin.rootID = Self.name("pluginName", bytesMax: 256, &fields) ?? ""
    plugin.configuration = fields.value("pluginConfig").map(JSONText.canonical) ?? []
    if fields.text("verificationKey") != nil {
      fields.report.notEnforced(fields.path / "verificationKey", "signatures are not checked; pin the module with sha256")
    }
    for variable in fields.object("vmConfig", Self.readVariables) ?? [] {
      if variable.isOfHost {
        plugin.hostVariables.append(variable.name)
      } else {
        plugin.environment[variable.name] = variable.value ?? ""
      }
    }
    filter = ExtensionFilter(.wasm(plugin), failStrategy: fields.name("failStrategy") ?? .close)
    filter.isNetwork = (fields.name("type") as Filter?) == .network
  }

  private static func name(_ field: String, bytesMax: Int, _ fields: inout Fields) -> String? {
    let text = fields.filledString(field)
    if let text, text.utf8.count > bytesMax { fields.error(field, "at most \(bytesMax) bytes") }
    return text
  }

  /// Whether the module may change under its URL, and is therefore fetched anew. A digest pins it. Without a policy, the rule
  /// is that of Kubernetes: an image is pulled again if its tag is `latest` or missing.
  private static func pullsAlways(_ source: ModuleSource, _ policy: PullPolicy?) -> Bool {
    if source.sha256 != nil || source.url.contains("@sha256:") { return false }
    if source.scheme == "file" || policy == .always { return true }
    let image = source.location.split(separator: "/").last ?? ""
    return policy != .ifNotPresent && source.scheme == "oci" && (image.hasSuffix(":latest") || !image.contains(":"))
  }

  private static func source(_ fields: inout Fields) -> ModuleSource {
    let url = fields.requiredString("url")
    if !url.isEmpty {
      // An image may be named without a scheme.
      let read = WrittenURL(url) ?? WrittenURL("http://\(url)")
      if read == nil { fields.error("url", "'\(url.prefix(80))' is not a URL") }
      if read?.hasInvalidUser == true {
        fields.report.errorUnlessStored(
          fields.path / "url", "the text before '@' is no user of a URL", hint: "write an http, https, file or oci URL")
      }
      if let scheme = read?.scheme, !["", "http", "https", "file", "oci"].contains(scheme) {
        fields.error("url", "the scheme '\(scheme.prefix(40))' is not http, https, file or oci")
      }
    }
    let digest = fields.text("sha256")
    if let digest { ModuleSource.check(digest: digest, at: fields.path / "sha256", into: &fields.report) }
    return ModuleSource(url: url, sha256: digest)
  }

  private static func readVariables(_ fields: inout Fields) -> [Variable] {
    let variables: [Variable] = fields.list("env")
    if variables.count > 256 { fields.error("env", "at most 256 variables") }
    for (index, variable) in variables.enumerated() where variables[..<index].contains(where: { $0.name == variable.name }) {
      fields.error("env", "the variable '\(variable.name.prefix(80))' stands twice")
    }
    return variables
  }
  private struct Variable: FieldDecodable {
    private enum Origin: String, CaseIterable {
      case inline = "INLINE"
      case host = "HOST"
    }
    let name: String
    let value: String?
    let isOfHost: Bool
    init(_ fields: inout Fields) {
      name = fields.requiredString("name")
      if name.utf8.count > 256 { fields.error("name", "at most 256 bytes") }
      value = fields.string("value")
      isOfHost = (fields.name("valueFrom") as Origin?) == .host
      if (value?.utf8.count ?? 0) > 2048 { fields.error("value", "at most 2048 bytes") }
      if isOfHost && value != nil {
        fields.error("value", "value must not be set with valueFrom HOST")
      }
    }
  }
}

extension ModuleSource {
  static func check(digest: String, at path: FieldPath, into report: inout Report) {
    let isHexadecimal = digest.utf8.allSatisfy { ASCII.lowerHexValue($0) != nil }
    if digest.utf8.count != 64 || !isHexadecimal { report.error(path, "must be 64 lower-case hexadecimal digits") }
  }
}
