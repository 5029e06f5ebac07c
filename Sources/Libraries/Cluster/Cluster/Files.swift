import Glibc
import Networking
import Primitives

/// Why a file could not be read or written.
public struct FileError: Error, CustomStringConvertible {
  public let description: String
  public init(_ description: String) { self.description = description }

  /// Creates an error from the current `errno`.
  static func last(_ before: String = "") -> FileError { FileError(before + String(cString: strerror(errno))) }
}

/// Reads a whole file of at most `bytesMax` bytes.
public func readFile(_ path: String, bytesMax: Int) throws(FileError) -> [UInt8] {
  let alreadyOpen = ownDescriptor(path)
  let descriptor = alreadyOpen ?? open(path, O_RDONLY | O_CLOEXEC)
  guard descriptor >= 0 else { throw .last() }
  defer { if alreadyOpen == nil { close(descriptor) } }
  return try readAll(descriptor, bytesMax: bytesMax)
}

private func readAll(_ descriptor: Int32, bytesMax: Int) throws(FileError) -> [UInt8] {
  var bytes: [UInt8] = []
  var chunk = [UInt8](repeating: 0, count: 64 * 1024)
  while true {
    let count = read(descriptor, &chunk, chunk.count)
    if count < 0 && errno == EINTR { continue }
    guard count >= 0 else { throw .last() }
    if count == 0 { return bytes }
    bytes += chunk[..<count]
    guard bytes.count <= bytesMax else { throw FileError("larger than \(bytesMax) bytes") }
  }
}

/// Writes a file as a whole, so that a crash or a power cut leaves the old or the new one.
///
/// A link is followed, and stays. What is no file, such as a terminal or a pipe, is written into.
public func replaceFile(_ path: String, with bytes: [UInt8], mode: mode_t) throws(FileError) {
  do {
    var status = stat()
    if let descriptor = ownDescriptor(path) {
      try write(bytes, to: descriptor)
    } else if stat(path, &status) == 0, status.st_mode & S_IFMT != S_IFREG {
      guard status.st_mode & S_IFMT != S_IFBLK else { throw FileError("it is a disk; name a file") }
      try writeInto(path, bytes)
    } else {
      try replace(try linkTarget(of: path), with: bytes, mode: mode)
    }
  } catch { throw FileError("\(path): \(error)") }
}

/// A file in a directory that other users can write to. A symbolic link, pipe or device at its path is never used.
public struct SharedFile {
  private let path: String

  public init(_ path: String) { self.path = path }

  public func holds(_ bytes: [UInt8]) -> Bool {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY)
    guard descriptor >= 0 else { return false }
    defer { close(descriptor) }
    var status = stat()
    guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return false }
    return (try? readAll(descriptor, bytesMax: bytes.count)) == bytes
  }

  /// Replaces the file atomically, preserving the owner, group and mode of an existing file.
  public func write(_ bytes: [UInt8], modeOfNew mode: mode_t) throws(FileError) {
    var status = stat()
    let isFile = lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
    do { try replace(path, with: bytes, mode: mode, like: isFile ? status : nil) } catch {
      throw FileError("\(path): \(error)")
    }
  }
}

/// Returns the descriptor that a path such as `/dev/stdin` refers to. Opening the path may fail, since under ssh the descriptor
/// is a socket.
public func ownDescriptor(_ path: String) -> Int32? {
  var path = path
  // Follow a chain of up to eight symbolic links to such a path.
  for _ in 0..<8 {
    if let number = ["/dev/stdin", "/dev/stdout", "/dev/stderr"].firstIndex(of: path) { return Int32(number) }
    for folder in ["/dev/fd/", "/proc/self/fd/"] where path.hasPrefix(folder) {
      return parseDecimal(path.utf8.dropFirst(folder.utf8.count), max: UInt64(Int32.max)).map { Int32($0) }
    }
    var target = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
    guard readlink(path, &target, Int(PATH_MAX)) > 0, target[0] == CChar(UInt8(ascii: "/")) else { return nil }
    path = String(decoding: target.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
  }
  return nil
}

private func linkTarget(of path: String) throws(FileError) -> String {
  var status = stat()
  guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFLNK else { return path }
  guard let resolved = resolvedPath(path) else { throw .last("it is a link that leads to no file: ") }
  return resolved
}

/// The absolute path without links; nil, with `errno` set, when it leads nowhere.
public func resolvedPath(_ path: String) -> String? {
  guard let resolved = realpath(path, nil) else { return nil }
  defer { free(resolved) }
  return String(cString: resolved)
}

private func writeInto(_ path: String, _ bytes: [UInt8]) throws(FileError) {
  let descriptor = open(path, O_WRONLY | O_CLOEXEC | O_NOCTTY)
  guard descriptor >= 0 else { throw .last() }
  defer { close(descriptor) }
  try write(bytes, to: descriptor)
}

/// Whether the path is a temporary file that `replaceFile` left behind when its process was killed.
func isDraft(_ path: String) -> Bool {
  let ending = path.split(separator: ".").last ?? ""
  return ending.utf8.count == 16 && ending.allSatisfy(\.isHexDigit)
}

private func replace(_ path: String, with bytes: [UInt8], mode: mode_t, like old: stat? = nil) throws(FileError) {
  let draft = "\(path).\(hexString(secureRandom(count: 8)))"
  let descriptor = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)
  guard descriptor >= 0 else { throw .last() }
  defer { close(descriptor) }
  // Keep the old mode only if ownership can be kept too. With another group it would admit the wrong users.
  if let old, fchown(descriptor, old.st_uid, old.st_gid) == 0 { fchmod(descriptor, old.st_mode & 0o777) }
  do throws(FileError) {
    try write(bytes, to: descriptor)
    guard fsync(descriptor) == 0, rename(draft, path) == 0 else { throw FileError.last() }
  } catch {
    unlink(draft)
    throw error
  }
  do { try syncDirectory(of: path) } catch { throw FileError("\(error)") }
}

private func write(_ bytes: [UInt8], to descriptor: Int32) throws(FileError) {
  var rest = bytes[...]
  while !rest.isEmpty {
    let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
    if count < 0 && errno == EINTR { continue }
    guard count > 0 else { throw .last() }
    rest = rest.dropFirst(count)
  }
}

/// Creates a directory and its parents; those it creates are for the owner only.
public func createDirectories(_ path: String) throws(FileError) {
  var prefix = path.hasPrefix("/") ? "/" : ""
  for part in path.split(separator: "/") {
    prefix += prefix.isEmpty || prefix == "/" ? String(part) : "/" + part
    guard mkdir(prefix, 0o700) == 0 else {
      guard errno == EEXIST else { throw .last("\(prefix): ") }
      continue
    }
    do { try syncDirectory(of: prefix) } catch { throw FileError("\(error)") }
  }
}

/// Whether something is at that path.
public func fileExists(_ path: String) -> Bool { access(path, F_OK) == 0 }

/// Like `readDirectory`, where a directory that cannot be read is as good as an empty one.
public func fileNames(in directory: String) -> [String] { (try? readDirectory(directory)) ?? [] }

/// The names in a directory, sorted and without the hidden ones.
public func readDirectory(_ directory: String) throws(FileError) -> [String] {
  guard let listing = opendir(directory) else { throw .last("\(directory): ") }
  defer { closedir(listing) }
  var names: [String] = []
  while let entry = readdir(listing) {
    let name = withUnsafeBytes(of: &entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
    if !name.hasPrefix(".") { names.append(name) }
  }
  return names.sorted()
}

/// A process and those below it, nearest first, as far as /proc shows them.
public func processTree(from root: pid_t, atMost processesMax: Int) -> [pid_t] {
  var processes: [pid_t] = [root]
  var index: Int = 0
  while index < min(processes.count, processesMax) {
    let tasks: String = "/proc/\(processes[index])/task"
    for task in fileNames(in: tasks) where pid_t(task) != nil {
      let children: [UInt8] = (try? readFile("\(tasks)/\(task)/children", bytesMax: 1 << 20)) ?? []
      processes += String(decoding: children, as: UTF8.self).split(separator: " ").compactMap { pid_t($0) }
    }
    index += 1
  }
  return Array(processes.prefix(processesMax))
}
