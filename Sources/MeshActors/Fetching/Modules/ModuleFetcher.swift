import Cluster
import HTTPClient
import HTTPCodec
import Networking
import Primitives
import SnapshotModel
import WebAssembly

/// Gets a module, perhaps packed, from its origin: a file, an HTTP server or an OCI registry.
public struct ModuleFetcher: Sendable {
  private let client: HTTPClient
  private let addresses: AddressRule
  let insecureRegistries: [String]

  /// - Parameters:
  ///   - allowedHosts: may be at any address, loopback included.
  ///   - insecureRegistries: are asked without TLS.
  public init(client: HTTPClient, allowedHosts: [String], insecureRegistries: [String]) {
    self.client = client
    self.insecureRegistries = insecureRegistries
    addresses = .outward(exceptions: Set(allowedHosts))
  }

  func fetch(_ source: ModuleSource) async throws -> [UInt8] {
    switch source.scheme {
    case "file":
      guard fileExists(source.location) else { throw WasmError("there is no such file; put it on at least one node") }
      return try ConfiguredFile.read(source.location, bytesMax: ModuleLimits.bytes)
    case "oci":
      var pull = ImagePull(try ImageReference(source.location), source, self)
      return try await pull.layer()
    default:
      let response = try await get(HTTPURL(parsing: source.url), bytesMax: ModuleLimits.bytes)
      guard response.status == 200 else { throw WasmError("the server answered with \(response.status)") }
      return response.body
    }
  }

  func get(_ url: HTTPURL, _ headers: [HTTPField] = [], bytesMax: Int, mustBePublic: Bool = false) async throws
    -> HTTPClient.Response
  {
    var rules = HTTPClient.Rules(bodyBytesMax: bytesMax)
    rules.addresses = mustBePublic ? addresses.withoutPrivateNetworks : addresses
    rules.redirectsMax = ModuleLimits.redirects
    if let address = IPAddress(url.host), let refusal = rules.addresses.refusal(of: address, for: url.host) {
      throw WasmError("\(url.host) is \(refusal); to allow it, add it to moduleHosts in the cluster file")
    }
    return try await client.send(HTTPClient.Request(url, headers: headers), rules, within: ModuleLimits.fetchTime)
  }
}
