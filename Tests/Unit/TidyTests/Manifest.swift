import FoundationEssentials
import TestSupport

/// What `Package.swift` declares, as SwiftPM reads it.
struct Manifest: Decodable {
  private struct Target: Decodable {
    let name: String
    let path: String?
    let dependencies: [Dependency]
  }

  private struct Dependency: Decodable {
    /// The name, and a condition.
    let byName: [String?]
  }

  private let targets: [Target]

  static func read() throws -> Manifest {
    // A build may hold the lock of `.build`, so SwiftPM gets a folder of its own.
    let scratch = try makeTemporaryDirectory()
    defer { try? FileManager.default.removeItem(atPath: scratch) }
    let withAllTargets = ["env", "-u", "MESH_SUITES", "MESH_FUZZING=1", "MESH_NGHTTP2=1"]
    let dump = ["swift", "package", "--package-path", Repository.root.path, "--scratch-path", scratch, "dump-package"]
    let process = try RunningProcess(withAllTargets + dump, log: "\(scratch)/manifest", errors: "\(scratch)/errors")
    defer { process.kill() }
    guard try process.ended(within: .seconds(300)) == 0 else { throw Unexpected(text(of: "\(scratch)/errors")) }
    return try JSONDecoder().decode(Manifest.self, from: Data(process.output.utf8))
  }

  /// The dependencies of the target that a file belongs to; nil if there is no such target.
  func dependencies(of file: SourceFile) -> [String]? {
    let folder = "\(file.group)/\(file.target)"
    let target = targets.first { ($0.path ?? "Sources/\($0.name)") == folder }
    return target?.dependencies.compactMap { $0.byName[0] }
  }
}
