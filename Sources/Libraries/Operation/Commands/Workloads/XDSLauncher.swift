import AdminProtocol
import Cluster
import Glibc
import HTTPCodec
import Networking
import Primitives
import SnapshotModel

/// Manages what `run --xds` needs besides the application: the bootstrap file, gRPC's certificate files and Envoy.
final class XDSLauncher {
  struct Options {
    var role: XDSRole
    /// The program, and further arguments for it.
    var envoy: [String]
    var isDelta: Bool
    var socket: String
  }

  private let options: Options
  private let client: AdminClient
  private let user: HostUser?
  /// The directory for the generated files, which only this process writes to.
  private var directory: String?
  private var written: [String: [UInt8]] = [:]
  private var envoy: ChildProcess?
  private var nextRenewal = ContinuousClock.now
  /// When to tell the user why the command has not started.
  private var hintTime: ContinuousClock.Instant?

  private static let renewalInterval: Duration = .seconds(1)
  private static let grpcFile = "grpc-bootstrap.json"
  private static let envoyFile = "envoy-bootstrap.pb"
  /// The subdirectory for Envoy's admin socket, owned by Envoy's user.
  private static let adminDirectory = "admin"
  private static let adminSocket = "\(adminDirectory)/envoy.sock"
  private static let activeRequests = "/stats?filter=http.(inbound|gateway).*downstream_rq_active"
  /// Envoy rejects repeated options, so a default is omitted if the user sets it. The drain time is Istio's.
  private static let envoyDefaults = [
    ["--disable-hot-restart"], ["--concurrency", "2"], ["--log-level", "warn"], ["--drain-time-s", "45"],
    ["--drain-strategy", "immediate"],
  ]

  init(_ options: Options, client: AdminClient, user: HostUser?) {
    self.options = options
    self.client = client
    self.user = user
  }

  /// Starts the data plane on the first call, and keeps its files up to date on later calls.
  func maintain(_ registration: WorkloadEventLine, namespace: String) throws {
    if directory == nil { try start(registration, namespace: namespace) }
    if let reason = envoy?.poll() { throw CommandFailure("\(options.envoy[0]) ended (\(reason)); its workload is withdrawn") }
    guard !options.role.isEnvoy, ContinuousClock.now >= nextRenewal else { return }
    defer { nextRenewal = .now + Self.renewalInterval }
    // While the node is away, the files stay as they are.
    let credentials = try? client.call(AdminAPI.workloadCredentials, timeout: Self.renewalInterval)
    for (name, text) in credentials?.files ?? [:] { try write(name, Array(text.utf8)) }
  }

  /// Whether the application's first call would work.
  func isReady(_ registration: WorkloadEventLine) -> Bool {
    if let time = hintTime, ContinuousClock.now >= time {
      hintTime = nil
      Terminal.errorLine(
        "waiting for the configuration of \(registration.workload): its user has to reach \(options.socket); see: mesh-node status"
      )
    }
    guard let proxy = sidecarProxy(registration) else {
      // Besides its own bootstrap file, gRPC needs the certificate files. For an Envoy gateway, Envoy's bootstrap file counts.
      return written.keys.contains { $0 != Self.grpcFile }
    }
    return (try? BlockingConnection(to: proxy, timeout: .seconds(1))) != nil
  }

  /// Sets the environment variables of the application.
  func edit(_ environment: inout [String: String], _ registration: WorkloadEventLine, inherited: [String: String]) {
    if let proxy = sidecarProxy(registration) {
      return environment.merge(ProxyVariables.leading(to: "http://\(proxy)", besides: inherited)) { $1 }
    }
    environment["GRPC_XDS_BOOTSTRAP"] = path(Self.grpcFile)
    environment["GRPC_EXPERIMENTAL_XDS_SNI"] = "true"
    // gRPC has to reach the endpoints itself. An empty `grpc_proxy` keeps it from using the proxy, except in Go.
    environment["grpc_proxy"] = ""
    for name in ProxyVariables.secure { environment[name] = inherited[name] }
  }

  /// Lets Envoy's in-flight requests finish, which the node cannot see.
  func drain(within limit: Duration) {
    guard envoy != nil else { return }
    let admin = AdminClient(node: "envoy", socketPath: path(Self.adminSocket))
    if options.role == .envoyGateway { _ = try? admin.exchange("POST", "/drain_listeners", body: [], timeout: limit) }
    let deadline = ContinuousClock.now + limit
    while ContinuousClock.now < deadline, let page = try? admin.exchange("GET", Self.activeRequests, body: [], timeout: limit),
      page.status == 200
    {
      let lines = page.body.split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
      // Each line has the form `http.NAME.downstream_rq_active: 3`.
      let hasActiveRequests = lines.contains { $0.contains("_active: ") && !$0.hasSuffix(": 0") }
      guard hasActiveRequests, Signals.pending().isEmpty else {
        return
      }
      Signals.wait(on: [], timeout: .milliseconds(50))
    }
  }

  func stop() {
    if let envoy, envoy.poll() == nil {
      envoy.signal(SIGTERM)
      let deadline = ContinuousClock.now + .seconds(2)
      while envoy.poll() == nil, ContinuousClock.now < deadline {
        _ = Signals.pending()
        Signals.wait(on: [], timeout: .milliseconds(50))
      }
    }
    guard let directory else { return }
    for name in Array(written.keys) + [Self.adminSocket] { unlink(path(name)) }
    rmdir(path(Self.adminDirectory))
    rmdir(directory)
  }

  private func sidecarProxy(_ registration: WorkloadEventLine) -> SocketAddress? {
    guard case .envoySidecar(_, let port) = options.role, let host = registration.outboundAddress else { return nil }
    return SocketAddress(endpoint: host, port: port)
  }

  private func start(_ registration: WorkloadEventLine, namespace: String) throws {
    guard let socket = resolvedPath(options.socket) else {
      throw CommandFailure("node \(client.node) serves no xDS at \(options.socket): see its log, or upgrade it")
    }
    let made = try Self.makeDirectory()
    directory = made
    hintTime = .now + .seconds(10)
    let bootstrap = Server.code.xdsBootstrap(socket: socket, directory: made, id: "\(registration.workload).\(namespace)")
    guard options.role.isEnvoy else { return try write(Self.grpcFile, bootstrap.grpc) }
    try write(Self.envoyFile, bootstrap.envoy(isDelta: options.isDelta, adminSocket: path(Self.adminSocket)))
    try createDirectories(path(Self.adminDirectory))
    try handOver(path(Self.adminDirectory))
    var environment = currentEnvironment()
    environment[type(of: bootstrap).workloadVariable] = "\(namespace)/\(registration.workload)@\(registration.node)"
    let defaults = Self.envoyDefaults.filter { !options.envoy.contains($0[0]) }.flatMap(\.self)
    envoy = try ChildProcess(
      options.envoy + defaults + ["--config-path", path(Self.envoyFile)], environment: environment, diesWithParent: true,
      user: user)
    Terminal.errorLine("\(registration.workload) on \(registration.node): Envoy's admin socket is \(path(Self.adminSocket))")
  }

  // MARK: Files

  private func path(_ name: String) -> String { "\(directory ?? "")/\(name)" }

  private static func makeDirectory() throws -> String {
    let path = try TemporaryDirectory(for: "xds").path
    guard chmod(path, 0o711) == 0 else { throw CommandFailure("\(path): \(errorText(errno))") }
    return path
  }

  /// The file is given to the application's user before it is renamed into place.
  private func write(_ name: String, _ bytes: [UInt8]) throws {
    guard written[name] != bytes else { return }
    let draft = path("\(name).new")
    try replaceFile(draft, with: bytes, mode: 0o400)
    try handOver(draft)
    guard rename(draft, path(name)) == 0 else { throw CommandFailure("cannot write \(path(name)): \(errorText(errno))") }
    written[name] = bytes
  }

  private func handOver(_ path: String) throws {
    guard let user, chown(path, user.id, user.group) != 0 else { return }
    throw CommandFailure("cannot give \(path) to \(user.name): \(errorText(errno))")
  }
}
