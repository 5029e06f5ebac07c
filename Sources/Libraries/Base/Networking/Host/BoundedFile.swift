import Glibc

/// The reason why a file was not read.
public enum FileReadError: Error, CustomStringConvertible {
  case system(SystemError)
  case tooLarge(String, bytesMax: Int)
  /// The file is not one that the configuration may name.
  case forbidden(String, reason: String)

  public var description: String {
    switch self {
    case .system(let error): error.description
    case .tooLarge(let path, let max): "\(path) has more than \(max) bytes"
    case .forbidden(let path, let reason): "\(path) \(reason)"
    }
  }
}

/// Reads whole files up to a limit, and never waits for a writer.
enum BoundedFile {
  /// - Parameter path: the name of the file in errors.
  static func read(_ file: String, shownAs path: String, bytesMax: Int) throws(FileReadError) -> [UInt8] {
    // A FIFO without a writer would block the caller for ever.
    let descriptor = open(file, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY)
    guard descriptor >= 0 else { throw .system(.last("read \(path)")) }
    defer { close(descriptor) }
    var bytes: [UInt8] = []
    var buffer = [UInt8](repeating: 0, count: 16 * 1024)
    while true {
      let count = Glibc.read(descriptor, &buffer, buffer.count)
      if count < 0 && errno == EINTR { continue }
      guard count >= 0 else { throw .system(.last("read \(path)")) }
      if count == 0 { return bytes }
      bytes += buffer[..<count]
      guard bytes.count <= bytesMax else { throw .tooLarge(path, bytesMax: bytesMax) }
    }
  }
}
