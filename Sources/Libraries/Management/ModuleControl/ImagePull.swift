import HTTPClient
import HTTPCodec
import MeshActors
import Primitives
import SnapshotModel
import WebAssembly

/// `registry/repository:tag` or `…@sha256:digest`, with Docker's defaults.
struct ImageReference: Equatable {
  static let dockerHub = "registry-1.docker.io"

  let registry: String
  let repository: String
  /// A tag or a digest.
  let version: String

  init(_ text: String) throws {
    let halves = text.split(separator: "@", maxSplits: 1)
    var parts = (halves.first ?? "").split(separator: "/").map(String.init)
    let namesRegistry = parts.count > 1 && (parts[0].contains { $0 == "." || $0 == ":" } || parts[0] == "localhost")
    registry = namesRegistry ? Self.canonical(registry: parts.removeFirst()) : Self.dockerHub
    if registry == Self.dockerHub, parts.count == 1 { parts.insert("library", at: 0) }
    let named = parts.joined(separator: "/").split(separator: ":", maxSplits: 1)
    repository = String(named.first ?? "")
    version = String(halves.dropFirst().first ?? named.dropFirst().first ?? "latest")
    guard !repository.isEmpty,
      (repository + version).allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "._-/:".contains($0)) })
    else { throw WasmError("it is no image name; write oci://registry/repository:tag") }
  }

  /// Returns a registry's canonical host, since pull Secrets name registries by host or by URL.
  static func canonical(registry text: String) -> String {
    let host = text.trimmingPrefix("https://").trimmingPrefix("http://").prefix { $0 != "/" }.lowercased()
    return ["docker.io", "index.docker.io"].contains(host) ? dockerHub : host
  }
}

/// One pull of a module's layer from a registry (OCI distribution specification, and Docker's token authentication).
struct ImagePull {
  private static let manifestTypes = [
    "oci.image.manifest.v1", "oci.image.index.v1", "docker.distribution.manifest.v2", "docker.distribution.manifest.list.v2",
  ].map { "application/vnd.\($0)+json" }.joined(separator: ", ")
  private static let moduleTypes = ["application/vnd.module.wasm.content.layer.v1+wasm", "application/wasm"]
  private static let digestPrefix = "sha256:"

  private let image: ImageReference
  private let source: ModuleSource
  private let fetcher: ModuleFetcher
  private var authorization: [HTTPField] = []

  init(_ image: ImageReference, _ source: ModuleSource, _ fetcher: ModuleFetcher) {
    self.image = image
    self.source = source
    self.fetcher = fetcher
  }

  /// Fetches the manifest, by way of the index if the image has one, and then the layer with the module.
  mutating func layer() async throws -> [UInt8] {
    let first = try await get("manifests", image.version, bytesMax: ModuleLimits.document.bytes)
    var manifest = try JSONValue(parsing: first, limits: ModuleLimits.document)
    // An index also lists attestations, with the platform `unknown`.
    let entry = manifest["manifests"]?.array?.first { $0["platform"]?["os"]?.string != "unknown" }
    let chosen = try entry.map { try Self.digest(of: $0) }
    // The configured digest may be that of the index's chosen entry, or that of the first document itself.
    if let expected = source.sha256, chosen != Self.digestPrefix + expected {
      try first.check(digest: expected, of: "the manifest")
    }
    if let chosen {
      manifest = try JSONValue(
        parsing: await get("manifests", chosen, bytesMax: ModuleLimits.document.bytes), limits: ModuleLimits.document)
    }
    let layers = manifest["layers"]?.array ?? []
    let layer = layers.first { Self.moduleTypes.contains($0["mediaType"]?.string ?? "") } ?? layers.last
    return try await get("blobs", Self.digest(of: layer), bytesMax: ModuleLimits.bytes)
  }

  private static func digest(of descriptor: JSONValue?) throws -> String {
    guard let digest = descriptor?["digest"]?.string, digest.hasPrefix(digestPrefix) else {
      throw WasmError("the image's manifest names no layer with a sha256 digest")
    }
    return digest
  }

  private mutating func get(_ kind: String, _ name: String, bytesMax: Int) async throws -> [UInt8] {
    let scheme = fetcher.insecureRegistries.contains(image.registry) ? "http" : "https"
    let url = try HTTPURL(parsing: "\(scheme)://\(image.registry)/v2/\(image.repository)/\(kind)/\(name)")
    let accept = [HTTPField("accept", kind == "manifests" ? Self.manifestTypes : "*/*")]
    var response = try await fetcher.send(
      HTTPClient.Request(url, headers: accept + authorization), for: source, bytesMax: bytesMax)
    // Trust only the first authentication challenge: later ones may come from a server that blobs are redirected to.
    if response.status == 401, authorization.isEmpty, kind == "manifests", let challenge = response.header("www-authenticate") {
      authorization = try await answer(challenge, of: url)
      response = try await fetcher.send(
        HTTPClient.Request(url, headers: accept + authorization), for: source, bytesMax: bytesMax)
    }
    try Self.check(response)
    if name.hasPrefix(Self.digestPrefix) {
      try response.body.check(digest: String(name.trimmingPrefix(Self.digestPrefix)), of: "the registry's answer")
    }
    return response.body
  }

  private static func check(_ response: HTTPClient.Response) throws {
    if response.status == 200 { return }
    let advice = [401, 403].contains(response.status) ? "; name a Secret with its .dockerconfigjson in imagePullSecret" : ""
    throw WasmError("the registry answered with \(response.status)\(advice)")
  }

  /// The `Authorization` header for a registry's challenge: a stored token, Basic credentials, or a token from the named realm.
  private func answer(_ challenge: String, of registry: HTTPURL) async throws -> [HTTPField] {
    func parameter(_ name: String) -> Substring? {
      challenge.firstRange(of: "\(name)=\"").map { challenge[$0.upperBound...].prefix { $0 != "\"" } }
    }
    let login = RegistryLogin(source.credentials, for: image)
    if let token = login.registryToken { return [HTTPField("authorization", "Bearer \(token)")] }
    guard challenge.lowercased().hasPrefix("bearer"), let realm = parameter("realm") else { return login.basic }
    let query = "service=\(PercentEscape.encoded(String(parameter("service") ?? "")))&scope=repository:\(image.repository):pull"
    let url = try HTTPURL(parsing: "\(realm)\(realm.contains("?") ? "&" : "?")\(query)", onlySecure: registry.isSecure)
    func ask(_ request: HTTPClient.Request) async throws -> HTTPClient.Response {
      try await fetcher.send(
        request, for: source, bytesMax: ModuleLimits.document.bytes, mustBePublic: url.host != registry.host)
    }
    var refreshed: HTTPClient.Response?
    if let token = login.identityToken {
      let form = "grant_type=refresh_token&client_id=mesh-node&\(query)&refresh_token=\(PercentEscape.encoded(token))"
      let type = HTTPField("content-type", "application/x-www-form-urlencoded")
      refreshed = try await ask(
        HTTPClient.Request(HTTPURL(parsing: String(realm)), method: "POST", headers: [type], body: Array(form.utf8)))
    }
    // Not every token service speaks OAuth 2.
    let response =
      if let refreshed, ![404, 405].contains(refreshed.status) { refreshed } else {
        try await ask(HTTPClient.Request(url, headers: login.basic))
      }
    try Self.check(response)
    let grant = try JSONValue(parsing: response.body, limits: ModuleLimits.document)
    return (grant["token"] ?? grant["access_token"])?.string.map { [HTTPField("authorization", "Bearer \($0)")] } ?? []
  }
}

/// An image's entry in a pull Secret's `.dockerconfigjson`.
struct RegistryLogin {
  private let entry: JSONValue?

  init(_ configuration: [UInt8], for image: ImageReference) {
    guard case .object(let entries)? = (try? JSONValue(parsing: configuration, limits: ModuleLimits.document))?["auths"] else {
      entry = nil
      return
    }
    // An entry may name a path within its registry. The longest prefix that matches the image wins.
    let own = entries.filter {
      ImageReference.canonical(registry: $0.key) == image.registry
        && image.repository.split(separator: "/").starts(with: Self.path(of: $0.key))
    }
    // Among prefixes of the same length, the key that sorts first wins.
    entry = own.max { (Self.path(of: $0.key).count, $1.key) < (Self.path(of: $1.key).count, $0.key) }?.value
  }

  /// As for the kubelet, the version in `https://index.docker.io/v1/` is no part of the path.
  private static func path(of key: String) -> ArraySlice<Substring> {
    let path = key.trimmingPrefix("https://").trimmingPrefix("http://").split(separator: "/").dropFirst()
    return ["v1", "v2"].contains(path.first) ? path.dropFirst() : path
  }

  /// A refresh token of OAuth 2, as `docker login` keeps it for Azure's and other registries.
  var identityToken: String? { text("identitytoken") }
  /// A bearer token that the registry accepts directly.
  var registryToken: String? { text("registrytoken") }

  var basic: [HTTPField] {
    let pair = "\(text("username") ?? ""):\(text("password") ?? "")"
    return entry == nil ? [] : [HTTPField("authorization", "Basic \(text("auth") ?? Base64.encode(Array(pair.utf8)))")]
  }

  private func text(_ name: String) -> String? { entry?[name]?.string.flatMap { $0.isEmpty ? nil : $0 } }
}
