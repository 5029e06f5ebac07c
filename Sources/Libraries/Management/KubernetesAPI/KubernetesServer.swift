import Cluster
import Consensus
import HTTPCodec
import MeshActors
import Networking
import Primitives
import Transport

/// Sends a single response, or a stream, to a client.
public protocol ResponseChannel: Sendable {
  func respond(_ response: HTTPResponse)
  /// - Parameter onClose: called when the client is gone or the stream has ended.
  func openStream(onClose: @escaping @Sendable () -> Void)
  func send(_ bytes: [UInt8])
  func endStream()
}

/// Answers requests of the Kubernetes API from the mesh's configuration and state.
public struct KubernetesServer: Sendable {
  /// The parts of a node that the API works with.
  public struct Node: Sendable {
    public typealias Audit = @Sendable (ConfigChange, ConfigReply, APIUser) -> Void

    let cluster: ClusterRuntime
    let configuration: ConfigurationClient
    let snapshots: SnapshotPublisher
    let gatewayVIPs: GatewayVIPs
    let domain: String
    let clock: WallClock
    let audit: Audit

    public init(
      cluster: ClusterRuntime, configuration: ConfigurationClient, snapshots: SnapshotPublisher,
      gatewayVIPs: GatewayVIPs,
      domain: String, clock: WallClock, audit: @escaping Audit
    ) {
      self.cluster = cluster
      self.configuration = configuration
      self.snapshots = snapshots
      self.gatewayVIPs = gatewayVIPs
      self.domain = domain
      self.clock = clock
      self.audit = audit
    }

    /// Returns when this node has every write that was committed before the call.
    func catchUp(within limit: Duration = KubernetesLimits.readTimeout) async throws {
      let view = cluster.view
      guard view.quorum.isReachable else { throw view.noQuorum }
      try await configuration.reachDecided(deadline: .now + limit, includingAuxiliary: true)
    }
  }

  private let node: Node
  private let store: ObjectStore

  public init(node: Node) {
    self.node = node
    store = ObjectStore(node: node)
  }

  /// - Parameter client: a certificate that was verified against the nodes' authorities.
  public func answer(_ http: HTTPRequest, client: Certificate?, on channel: any ResponseChannel) async {
    do {
      guard let client, let credential = client.clientURN.flatMap(APICredential.init(urn:)) else {
        throw StatusError(
          .unauthorized, "a user's valid client certificate is required; get one with: mesh-node cluster kubeconfig")
      }
      guard !http.headers.contains(where: { $0.name.hasPrefix("impersonate-") }) else {
        throw StatusError(
          .forbidden, "impersonation is not supported; use a kubeconfig from: mesh-node cluster kubeconfig --role ROLE")
      }
      // The kubeconfig may have been created on another node a moment ago.
      if case .recorded(let id) = credential, node.cluster.view.control.rights.kubeconfig(id) == nil {
        try await node.catchUp()
      }
      _ = try self.user(of: credential)
      if let response = Self.constant(at: http) { return channel.respond(response) }
      // Without a quorum, this node could have missed a revocation, so even reads fail.
      do { try await node.catchUp() } catch { throw StatusError.unconfirmed(at: node.cluster.local.name) }
      // Look the user up again, since catching up may have brought a revocation.
      var user = try self.user(of: credential)
      if user.isTeam || user.role == .canary { user.meshNamespaces = node.cluster.view.control.meshNamespaces }
      let catalog = await store.catalog()
      guard let request = try ResourceRequest(http, in: catalog) else {
        return channel.respond(try Self.document(at: http, catalog))
      }
      try user.authorize(request.verb, on: request.resource, request.objectName, denied: node.cluster.denied)
      if request.verb == .watch {
        let secondsMax = client.notAfter - node.clock.seconds
        return try await store.start(Watcher(request, of: user, credential, channel: channel, secondsMax: secondsMax))
      }
      channel.respond(try await response(to: request, user, catalog))
    } catch {
      let status = StatusError(error)
      channel.respond(HTTPResponse(json: status.json.text, status: status.reason.code))
    }
  }

  private func user(of credential: APICredential) throws -> APIUser {
    let control = node.cluster.view.control
    let name = node.cluster.local.name
    guard !control.rights.isWorker(name) else {
      throw StatusError(.unavailable, "\(name) is a worker node, which serves no Kubernetes API; use a control node")
    }
    do { return try credential.user(in: control) } catch {
      node.cluster.denied(error)
      throw StatusError(.unauthorized, error.description)
    }
  }

  private static func constant(at http: HTTPRequest) -> HTTPResponse? {
    switch (http.method, http.path) {
    case ("GET", "/healthz"), ("GET", "/livez"), ("GET", "/readyz"): HTTPResponse(status: 200, text: "ok")
    case ("GET", "/version"), ("GET", "/version/"): HTTPResponse(json: Discovery.version.text)
    default: nil
    }
  }

  private static func document(at http: HTTPRequest, _ catalog: Catalog) throws -> HTTPResponse {
    guard http.method == "GET" else { throw StatusError.unknownPath }
    let segments = http.path.split(separator: "/")
    let discovery = Discovery(catalog)
    let openAPI = OpenAPI(groupVersions: discovery.groupVersions)
    if segments == ["openapi", "v2"] {
      return HTTPResponse(status: 200, headers: [HTTPField("content-type", OpenAPI.version2Type)], body: openAPI.version2)
    }
    if segments == ["api"] || segments == ["apis"], http.header("accept")?.contains(Discovery.aggregatedType) == true {
      return HTTPResponse(
        status: 200, text: discovery.aggregated(isCore: segments == ["api"]).compactText, type: Discovery.aggregatedType)
    }
    let document =
      segments.starts(with: ["openapi", "v3"])
      ? openAPI.version3(at: segments.dropFirst(2).joined(separator: "/"))
      : discovery.document(at: segments.joined(separator: "/"))
    guard let document else { throw StatusError.unknownPath }
    return HTTPResponse(json: document.text)
  }

  private func response(to request: ResourceRequest, _ user: APIUser, _ catalog: Catalog) async throws -> HTTPResponse {
    let resource = request.resource
    let representation = try Representation(request)
    func response(_ object: APIObject, status: Int = 200) -> HTTPResponse {
      // The response to a write would otherwise be a way to read a Secret.
      let mayRead = user.denial(of: .get, on: resource, request.objectName) == nil
      let shown = mayRead ? object : APIObject(object.json.removing("data"), version: object.version, written: object.written)
      return HTTPResponse(json: representation.single(shown, at: node.clock.seconds), status: status)
    }
    switch request.verb {
    case .get:
      guard let object = try await store.get(resource, request.objectName).objects.first, !request.hides(object) else {
        throw StatusError(.notFound, resource, request.objectName.name, "not found")
      }
      return response(object)
    case .list:
      let reading = try await store.list(resource, ObjectSelector(request))
      if request.query["resourceVersionMatch"] == "Exact", request.query["resourceVersion"] != reading.version.json.string {
        throw Watcher.expired
      }
      return HTTPResponse(json: representation.list(reading.objects, version: reading.version, at: reading.mesh.now))
    case .create where resource.storage == .review:
      var review = MergePatch.apply(
        .stringMap(["apiVersion": request.apiVersion, "kind": resource.kind]), to: try request.body())
      review[at: "status"] = Review(rawValue: resource.kind)?.status(for: review["spec"] ?? [:], user, catalog)
      return HTTPResponse(json: review.text, status: 201)
    default:
      var writer = ObjectWriter(request: request, user: user, catalog: catalog, store: store, node: node)
      let result =
        switch try await writer.perform() {
        case .created(let object): response(object, status: 201)
        case .object(let object): response(object)
        case .status(let status): HTTPResponse(json: status.text)
        }
      return result.warning(writer.warnings)
    }
  }
}

extension StatusError {
  fileprivate init(_ error: any Error) {
    guard let error = error as? MeshError else {
      self = error as? StatusError ?? StatusError(.internalError, "\(error)")
      return
    }
    switch error.code {
    case .tooLarge: self = StatusError(.tooLarge, error.message)
    case .timeout: self = StatusError(.timeout, error.message)
    default: self = StatusError(.unavailable, error.message)
    }
  }
}

extension HTTPResponse {
  fileprivate init(json: [UInt8], status: Int = 200) {
    self.init(status: status, headers: [HTTPField("content-type", "application/json")], body: json)
  }

  /// Returns the response with `Warning` headers, which kubectl and Helm print. The texts may quote user input.
  fileprivate func warning(_ texts: [String]) -> HTTPResponse {
    var response = self
    for text in texts.prefix(KubernetesLimits.warningsMax) {
      let printable = text.unicodeScalars.prefix(KubernetesLimits.warningCharactersMax).filter {
        $0 >= " " && !$0.steersTerminals
      }
      let quoted = JSONValue.string(String(String.UnicodeScalarView(printable))).compactText
      response.headers.append(HTTPField("warning", "299 - \(quoted)"))
    }
    return response
  }
}
