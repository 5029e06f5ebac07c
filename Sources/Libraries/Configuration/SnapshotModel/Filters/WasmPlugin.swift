/// A proxy-wasm module with its configuration.
public struct WasmPlugin: Sendable, Hashable {
  public var module: ModuleSource
  /// `pluginName`, by which SDKs find the plug-in inside a module.
  public var rootID = ""
  public var vmConfiguration: [UInt8] = []
  /// JSON, or empty.
  public var configuration: [UInt8] = []
  public var environment: [String: String] = [:]
  /// Variables with `valueFrom: HOST`.
  public var hostVariables: [String] = []
  /// A node serves all namespaces, so only plug-ins of the root namespace may read its environment.
  public var readsNodeEnvironment = false

  public init(module: ModuleSource) { self.module = module }
}

/// The origin of a module. Equal sources are fetched once.
public struct ModuleSource: Sendable, Hashable {
  public var url: String
  /// The digest of the module or, for an image, of its manifest.
  public var sha256: String?
  /// The `.dockerconfigjson` of the pull Secret.
  public var credentials: [UInt8] = []
  /// The pull Secret is sealed on this worker node, so only a control node can fetch the module.
  public var lacksCredentials = false
  /// The image is private, and its plug-in is of the root namespace: worker nodes get the module without the pull Secret.
  public var isForWorkerNodes = false
  /// Differs for each version of the object where the pull policy is `Always`; otherwise empty.
  public var version: [UInt8] = []
  /// The plug-in's namespace, if it belongs to a team. The module is then fetched with that team's permissions.
  public var team: String?

  public init(url: String, sha256: String?) {
    self.url = url
    self.sha256 = sha256
  }

  /// In lower case; `oci` where none is written.
  public var scheme: String { url.firstRange(of: "://").map { url[..<$0.lowerBound].lowercased() } ?? "oci" }
  /// The URL without its scheme.
  public var location: String { url.firstRange(of: "://").map { String(url[$0.upperBound...]) } ?? url }
}
