import Capture
import Cluster
import FoundationEssentials
import Glibc
import HTTPCodec
import Networking

/// A client of Docker's Engine API, which podman serves, too. It only reads. Paths carry no version, as no version is served by
/// both old podman and new Docker.
struct ContainerEngine {
  static let docker = ContainerEngine(socketPath: "/run/docker.sock")
  static let podman = ContainerEngine(socketPath: "/run/podman/podman.sock")
  /// Generous, since an engine responds about a container only after it has finished starting or stopping it.
  private static let timeout: Duration = .seconds(30)

  let socketPath: String

  var isPodman: Bool { socketPath.contains("podman") }

  /// The socket unit that starts podman's API, since podman has no daemon.
  var socketUnit: String? { socketPath == Self.podman.socketPath ? "podman.socket" : nil }

  /// A symbolic link does not count, since the podman-docker package links Docker's socket to podman's.
  var hasSocket: Bool {
    var status = stat()
    return lstat(socketPath, &status) == 0 && status.st_mode & S_IFMT == S_IFSOCK
  }

  func containers(_ selector: ContainerSelector) throws -> [EngineContainer] {
    let found = try containers(where: selector.matches)
    return found.map { $0.among(found) }
  }

  /// The addresses of all running containers, by container name.
  func addressesInUse() throws -> [String: [String]] {
    let summaries: [EngineContainer.Summary] = try get("/containers/json") ?? []
    return Dictionary(summaries.map { ($0.name ?? $0.id, $0.addresses) }, uniquingKeysWith: +)
  }

  /// Includes stopped containers.
  func containers(where isWanted: (_ name: String, _ labels: [String: String]) -> Bool) throws -> [EngineContainer] {
    guard let summaries: [EngineContainer.Summary] = try get("/containers/json?all=1") else {
      throw failure("it has no /containers/json")
    }
    // The summary of a Nomad task or a pod's network holder does not show whether it is wanted, so its details are read too.
    return try summaries.compactMap { summary in
      let labels = summary.labels ?? [:]
      guard let name = summary.name,
        isWanted(name, labels) || NomadTask.isOfNomad(labels) || PodmanPod.mayHoldNetwork(named: name)
      else { return nil }
      guard summary.id.allSatisfy(\.isHexDigit) else { throw failure("the id of \(name) is not hexadecimal") }
      // The container may have been removed meanwhile.
      return try get("/containers/\(summary.id)/json").map { EngineContainer(name: name, labels: labels, $0) }
    }.filter { isWanted($0.name, $0.labels) }
  }

  /// Streams the container events that affect workloads, one per line. Uses HTTP/1.0 to avoid chunked encoding.
  func events() throws -> BlockingConnection {
    let filters = #"{"type":["container"],"event":["create","start","kill","die","destroy","pause","unpause","health_status"]}"#
    return try request("/events?filters=\(queryEscaped(filters))", version: "1.0")
  }

  /// Checks without connecting, since socket activation would start Docker again.
  var isStopped: Bool {
    guard ["/run/docker.sock", "/var/run/docker.sock"].contains(socketPath), Systemctl.isRunning,
      let facts = try? Systemctl.facts(of: "docker.service")
    else { return false }
    return facts["LoadState"] == "loaded" && ["inactive", "deactivating", "failed"].contains(facts["ActiveState"])
      && (try? Systemctl.property("ActiveState", of: "docker.socket")) == "active"
  }

  func defaultRuntime() throws -> String? { try info()?.runtime }

  func version() throws -> DockerVersion? { try info()?.version.map(DockerVersion.init) }

  private struct Info: Decodable {
    enum CodingKeys: String, CodingKey {
      case runtime = "DefaultRuntime"
      case version = "ServerVersion"
    }
    let runtime: String?
    let version: String?
  }

  private func info() throws -> Info? { try get("/info") }

  /// Reads a starting container's details from Docker's files; nil if they cannot be read.
  static func container(starting process: pid_t, in directory: String) -> EngineContainer? {
    func read<Value: Decodable>(_ name: String) -> Value? {
      let bytes = try? readFile("\(directory)/\(name)", bytesMax: CommandLineLimits.answerBytesMax)
      return bytes.flatMap { try? JSONDecoder().decode(Value.self, from: Data($0)) }
    }
    guard let stored: EngineContainer.Details = read("config.v2.json"),
      let host: EngineContainer.Settings = read("hostconfig.json")
    else { return nil }
    return EngineContainer(starting: process, stored, hostConfig: host)
  }

  /// nil for 404.
  private func get<Value: Decodable>(_ target: String) throws -> Value? {
    let connection = try request(target)
    let response: HTTPResponse
    do { response = try connection.readResponse(bodyBytesMax: CommandLineLimits.answerBytesMax) } catch {
      throw failure("\(error)")
    }
    guard response.status != 404 else { return nil }
    guard response.status == 200 else {
      throw failure("status \(response.status): \(String(decoding: response.body.prefix(300), as: UTF8.self))")
    }
    do { return try JSONDecoder().decode(Value.self, from: Data(response.body)) } catch {
      throw failure("its response to \(target) cannot be read: \(error)")
    }
  }

  private func request(_ target: String, version: String = "1.1") throws -> BlockingConnection {
    do throws(BlockingConnection.Failure) {
      let connection = try BlockingConnection(to: .unix(path: socketPath), timeout: Self.timeout)
      try connection.send(Array("GET \(target) HTTP/\(version)\r\nhost: localhost\r\nconnection: close\r\n\r\n".utf8))
      return connection
    } catch { throw failure("\(error)") }
  }

  private func failure(_ reason: String) -> CommandFailure {
    CommandFailure("the container engine at \(socketPath): \(reason)")
  }
}
