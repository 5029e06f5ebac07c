import Cluster
import Glibc
import HTTPClient
import MeshActors
import Networking
import Primitives
import Proxy
import SnapshotModel
import WebAssembly

/// Gets a module, perhaps packed, from its origin: a file, an HTTP server or an OCI registry.
public struct ModuleFetcher: Sendable {
  private static let files = BlockingCalls<String, Result<[UInt8], any Error>>(
    patience: ModuleLimits.fileTime, hasOwnDescriptors: true
  ) { path in
    guard fileExists(path) else { return .failure(WasmError("there is no such file; put it on at least one node")) }
    return Result { try ConfiguredFile.read(path, bytesMax: ModuleLimits.bytes) }
  }

  private let client: HTTPClient
  private let allowlist: EgressAllowlist
  private let allowedHosts: Set<String>
  let insecureRegistries: [String]

  /// - Parameters:
  ///   - allowedHosts: the hosts that may be called at any address, loopback included.
  ///   - insecureRegistries: the registries that are called without TLS.
  public init(client: HTTPClient, allowlist: EgressAllowlist, allowedHosts: [String], insecureRegistries: [String]) {
    self.client = client
    self.insecureRegistries = insecureRegistries
    self.allowlist = allowlist
    self.allowedHosts = Set(allowedHosts)
  }

  func fetch(_ source: ModuleSource) async throws -> [UInt8] {
    switch source.scheme {
    case "file":
      guard let read = await Self.files.values(for: [source.location])[source.location] else {
        throw WasmError("the file system of \(source.location) does not answer")
      }
      return try read.get()
    case "oci":
      var pull = ImagePull(try ImageReference(source.location), source, self)
      return try await pull.layer()
    default:
      let response = try await send(HTTPClient.Request(HTTPURL(parsing: source.url)), for: source, bytesMax: ModuleLimits.bytes)
      guard response.status == 200 else { throw WasmError("the server answered with \(response.status)") }
      return response.body
    }
  }

  func send(_ request: HTTPClient.Request, for source: ModuleSource, bytesMax: Int, mustBePublic: Bool = false) async throws
    -> HTTPClient.Response
  {
    let url = request.url
    var rules = HTTPClient.Rules(bodyBytesMax: bytesMax)
    let addresses: AddressRule = await allowlist.rule(in: source.team, allowing: allowedHosts)
    rules.addresses = mustBePublic ? addresses.withoutPrivateNetworks : addresses
    rules.redirectsMax = ModuleLimits.redirects
    if let address = IPAddress(url.host), let refusal = rules.addresses.refusal(of: address, port: url.port, for: url.host) {
      throw WasmError("\(url.host) is \(refusal); to allow it, add it to moduleHosts in the cluster file")
    }
    var retries = 0
    while true {
      let response = try await client.send(request, rules, within: ModuleLimits.fetchTime)
      guard let busy = BusyOrigin(response) else { return response }
      retries += 1
      guard retries <= ModuleLimits.busyRetries, busy.pause <= ModuleLimits.busyPause else { throw busy }
      try await Task.sleep(for: busy.pause)
    }
  }
}

/// The error for a server that responds with Retry-After (RFC 9110 10.2.3).
struct BusyOrigin: Error, CustomStringConvertible {
  private let status: Int
  let pause: Duration

  /// Returns nil unless the response asks for a pause.
  init?(_ response: HTTPClient.Response) {
    let asked = response.header("retry-after")
    let asksForPause = response.status == 429 || (response.status == 503 && asked != nil)
    guard asksForPause else { return nil }
    status = response.status
    var seconds = asked.flatMap { parseDecimal($0.utf8) }
    // A date is compared with the server's own clock, which may differ from this node's.
    if let then = asked.flatMap(HTTPDate.unixSeconds), let now = response.header("date").flatMap(HTTPDate.unixSeconds) {
      seconds = UInt64(clamping: then - now)
    }
    pause = .seconds(min(seconds ?? 1, ModuleLimits.retryAfterSeconds))
  }

  var description: String { "the server answered with \(status), and is asked again when its Retry-After is over" }
}
