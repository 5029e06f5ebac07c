import Glibc
import Synchronization

/// The certificate, key and CRL files that objects name, as they were last read. Using them never touches a file system.
public struct TLSFiles: Equatable, Sendable {
  public struct File: Equatable, Sendable {
    /// Nil if the file system has never answered.
    let stamp: FileStamp?
    let content: Result<[UInt8], CertificateError>
  }

  fileprivate var files: [String: File] = [:]

  public init() {}

  public var paths: Set<String> { Set(files.keys) }

  public subscript(path: String) -> File? { files[path] }

  public func pem(_ path: String) throws(CertificateError) -> [UInt8] {
    guard let file = files[path] else { throw .file(SystemError("read \(path)", code: ENOENT)) }
    return try file.content.get()
  }
}

/// Reads `TLSFiles`. While a file's file system hangs, its last content stays in use.
public final class TLSFileReader: Sendable {
  private final class Known: Sendable {
    let files: Mutex<[String: (file: TLSFiles.File, roots: HostRoots)]> = Mutex([:])

    /// Reads the file unless it is unchanged, and may still be read for the same reason.
    func update(_ path: String) {
      let stamp = FileStamp(path: path)
      let roots: HostRoots = .inForce
      if let last = files.withLock({ $0[path] }), last.file.stamp == stamp, last.roots == roots,
        case .success = last.file.content
      {
        return
      }
      let content = Result { () throws(CertificateError) in try ConfiguredFile.pem(path) }
      files.withLock { $0[path] = (TLSFiles.File(stamp: stamp, content: content), roots) }
    }
  }

  /// The longest that a file system which begins to hang delays one change of the configuration.
  private static let patience: Duration = .seconds(2)

  private let known = Known()
  private let calls: BlockingCalls<String, Void>

  public init() { calls = BlockingCalls(patience: Self.patience, hasOwnDescriptors: true) { [known] in known.update($0) } }

  public func read(_ paths: Set<String>) async -> TLSFiles {
    _ = await calls.values(for: paths)
    return latest(paths)
  }

  public func readAtStart(_ paths: Set<String>) -> TLSFiles {
    _ = calls.valuesAtStart(for: paths)
    return latest(paths)
  }

  public func forget(allBut paths: Set<String>) { known.files.withLock { $0 = $0.filter { paths.contains($0.key) } } }

  private func latest(_ paths: Set<String>) -> TLSFiles {
    var result = TLSFiles()
    for path in paths {
      result.files[path] =
        known.files.withLock { $0[path]?.file }
        ?? TLSFiles.File(stamp: nil, content: .failure(.file(SystemError("read \(path)", code: ETIMEDOUT))))
    }
    return result
  }
}
