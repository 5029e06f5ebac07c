import AdminProtocol
import CLinux
import Cluster
import Glibc
import Networking
import NodeSetup
import Primitives

/// Where one node of this host listens for commands. A user who may not use its admin socket gets the registration socket, where
/// the node decides by grants and groups.
struct AdminSocket: Sendable {
  let node: String
  let path: String
  private var registrationPath: String?
  private var address: String?

  init(of node: ClusterFile.Node, in file: ClusterFile) {
    self.init(node: node.name.string, path: file.adminSocketPath(of: node))
    registrationPath = file.registrationSocketPath(of: node)
    address = node.address
  }

  init(node: String, path: String) {
    self.node = node
    self.path = path
  }

  /// Whether this user may not reach the admin socket, running node or not.
  var isForbidden: Bool { faccessat(AT_FDCWD, path, W_OK, AT_EACCESS) != 0 && errno == EACCES }

  /// The user that the node runs as; nil while there is no socket.
  var owner: uid_t? {
    var status = stat()
    return stat(usablePath, &status) == 0 ? status.st_uid : nil
  }

  /// Whether a process is listening on the socket, even if it does not respond.
  var isListening: Bool { (try? connected(timeout: .seconds(1))) != nil }

  /// A frozen process still accepts connections, so only an answer shows that the node works.
  func answers(within timeout: Duration) -> Bool {
    // Skip the probe request, which the node might refuse and audit for this user.
    guard !isForbidden else { return isListening }
    let probe = try? send(AdminAPI.version.method, AdminAPI.version.path, body: [], timeout: timeout)
    return (try? probe?.readResponse(bodyBytesMax: CommandLineLimits.answerBytesMax)) != nil
  }

  func send(_ method: String, _ target: String, body: [UInt8], timeout: Duration) throws(CommandFailure) -> BlockingConnection {
    let connection = try connected(timeout: timeout)
    let head = """
      \(method) \(target) HTTP/1.1\r\nhost: \(node)\r\ncontent-type: application/json\r\n\
      content-length: \(body.count)\r\nconnection: close\r\n\r\n
      """
    do { try connection.send(Array(head.utf8) + body) } catch { throw CommandFailure("writing to node \(node): \(error)") }
    return connection
  }

  func connected(timeout: Duration) throws(CommandFailure) -> BlockingConnection {
    let connection: BlockingConnection
    do { connection = try BlockingConnection(family: AF_UNIX, timeout: timeout) } catch {
      throw CommandFailure("socket: \(error)")
    }
    connection.setTimeout(SO_SNDTIMEO, to: timeout)
    do { try connect(connection.descriptor, to: usablePath) } catch { throw isForbidden ? failure(EACCES) : error }
    return connection
  }

  private var usablePath: String { isForbidden ? registrationPath ?? path : path }

  private func connect(_ descriptor: Int32, to socketPath: String) throws(CommandFailure) {
    // Socket paths hold 107 bytes; going through the directory's descriptor makes the depth of the directory irrelevant.
    let slash = socketPath.lastIndex(of: "/")
    let directory = slash.map { String(socketPath[..<$0]) } ?? "."
    let name = slash.map { String(socketPath[socketPath.index(after: $0)...]) } ?? socketPath
    let directoryDescriptor = cl_open_directory(directory)
    guard directoryDescriptor >= 0 else { throw failure(-directoryDescriptor) }
    defer { close(directoryDescriptor) }
    let address = SocketAddress.unix(path: "/proc/self/fd/\(directoryDescriptor)/\(name)")
    guard let code = address.withSockaddr({ Glibc.connect(descriptor, $0, $1) == 0 ? 0 : errno }) else {
      throw CommandFailure("socket name too long: \(name)")
    }
    guard code == 0 else { throw failure(code) }
  }

  private func failure(_ code: Int32) -> CommandFailure {
    switch code {
    case EACCES, EPERM:
      return CommandFailure(
        "no permission for \(path); use sudo, or run this as the user that started node \(node)"
          + (registrationPath.map { ", or make sure that the node runs and that this user can reach \($0)" } ?? ""))
    case ENOENT, ECONNREFUSED:
      // A node that has no directory here, and whose address this host lacks, runs on another host.
      if let address, code == ENOENT, !AddressForm.isLoopback(address), !fileExists(String(path.dropLast("/admin.sock".count))),
        !ClusterFile.addressesOfThisHost().contains(address)
      {
        return CommandFailure(
          "node \(node) is not running here: its address \(address) belongs to another host, so run this there")
      }
      let isInstalled = path.hasPrefix("\(InstalledNode.stateDirectory)/")
      var failure = CommandFailure("node \(node) is not running here (no one answers at \(path))")
      failure.advice = { [node] in "to start it: \(isInstalled ? Maintenance.startCommand : "mesh-node start --node \(node)")" }
      return failure
    case EAGAIN: return CommandFailure("node \(node) accepts no connection at \(path); its process may be frozen")
    default: return CommandFailure("connecting to \(path): \(errorText(code))")
    }
  }
}
