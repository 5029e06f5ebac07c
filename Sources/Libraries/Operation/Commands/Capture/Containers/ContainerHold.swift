import Capture
import Cluster
import FoundationEssentials
import Glibc
import Primitives

/// Delays a container's start or stop until every `ContainerFollower` has captured, withdrawn or ignored it.
struct ContainerHold {
  /// At boot the node may still be starting. After this, the container starts outside the mesh.
  private static let captureTimeout: Duration = .seconds(15)
  /// The timeout after which the hook scripts kill this program if it hangs.
  static var secondsMax: Int64 { captureTimeout.components.seconds + 5 }

  private let followers: [FollowerSocket] = fileNames(in: FollowerSocket.directory).compactMap {
    FollowerSocket(connectingTo: "\(FollowerSocket.directory)/\($0)")
  }

  /// This program's path, quoted for the shell.
  static func quotedProgram() throws -> String {
    let path = try existingPath("/proc/self/exe")
    return "'\(path.replacing("'", with: #"'\''"#))'"
  }

  /// - Parameters:
  ///   - bundle: the folder that containerd has made for runc.
  ///   - signal: the signal that the container is about to get; nil if it is about to start.
  func holdInDocker(bundle: String, signal: Int32?) throws {
    guard !followers.isEmpty else { return }
    guard let process = HostFile.text("\(bundle)/init.pid").flatMap({ pid_t($0) }) else {
      throw CommandFailure("\(bundle) is no bundle of a container of Docker")
    }
    hold(
      try signal.map { .signal(process: process, number: $0) }
        ?? .start(process: process, directory: Self.engineDirectory(of: bundle)))
  }

  /// Standard input has the container's state, as for every OCI hook.
  func holdInPodman() throws {
    struct State: Decodable {
      let id: String
      let pid: pid_t
    }
    guard !followers.isEmpty else { return }
    let input = sequence(state: ()) { _ in readLine() }.joined()
    guard let state = try? JSONDecoder().decode(State.self, from: Data(input.utf8)), state.id.allSatisfy(\.isHexDigit) else {
      throw CommandFailure("standard input has no state of a container")
    }
    // Warnings come in the same stream, and each on a line of its own.
    let lines = try ChildProcess.output(of: ["podman", "generate", "spec", "--compact", "--name=false", state.id])
    let spec = try JSONDecoder().decode(
      PodmanSpec.self, from: Data((lines.split(separator: "\n").last { $0.hasPrefix("{") } ?? "").utf8))
    hold(.startInPodman(spec.container(starting: state.pid)))
  }

  private func hold(_ step: FollowerSocket.Step) {
    for follower in followers { follower.send(step) }
    let deadline = ContinuousClock.now + Self.captureTimeout
    // A follower answers by closing the connection, which ends this wait.
    for follower in followers { _ = follower.receive(FollowerSocket.Report.self, within: max(.zero, deadline - .now)) }
  }

  /// Docker mounts files such as `hostname` from the folder in which it keeps the container.
  private static func engineDirectory(of bundle: String) throws -> String {
    let limits = JSONValue.Limits(bytes: 16 << 20, depth: 64, values: 1 << 20)
    let config = try JSONValue(parsing: readFile("\(bundle)/config.json", bytesMax: limits.bytes), limits: limits)
    let containerFolder = "/containers/\(bundle.split(separator: "/").last ?? "")/"
    for case let path? in (config["mounts"]?.array ?? []).map({ $0["source"]?.string }) {
      if let range = path.firstRange(of: containerFolder) { return String(path[..<range.upperBound]) }
    }
    throw CommandFailure("\(bundle) mounts no file of Docker's")
  }
}
