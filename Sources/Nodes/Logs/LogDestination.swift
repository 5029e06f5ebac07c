import Dispatch
import Glibc
import Networking
import Primitives
import Synchronization

/// The file, pipe or terminal of a log. Opening and writing may block for ever, so a running node leaves both to `LogOutput`.
final class LogDestination: Sendable {
  static let standardOutput = LogDestination(name: "standard output", descriptor: STDOUT_FILENO)
  static let standardError = LogDestination(name: "standard error", descriptor: STDERR_FILENO)
  /// Files are closed on this queue, since a proxy thread may release a log last, and closing can block on a network file system.
  private static let closing = DispatchQueue(label: "closing logs")

  let name: String
  /// Whether the file is open only in the writer's thread, since it lies on a file system of the user's choice.
  let isOfWriter: Bool
  private let opening: @Sendable () -> Int32?
  private let opened: Mutex<Int32?>
  /// Whether the last line was only partly written.
  private let isCut: Atomic<Bool> = Atomic(false)

  /// - Parameter opening: opens the file. It is called before each write until it returns a descriptor.
  init(name: String, descriptor: Int32? = nil, isOfWriter: Bool = false, opening: @escaping @Sendable () -> Int32? = { nil }) {
    self.name = name
    self.isOfWriter = isOfWriter
    self.opening = opening
    opened = Mutex(descriptor)
  }

  /// Opens the file at once, so that a mistake fails the start. A FIFO may get its reader later.
  ///
  /// - Parameters:
  ///   - isOwn: the node has chosen the path, so the file is its log whatever it contains.
  ///   - log: if given, a failure to open the file is only a warning in this log, and does not fail the start.
  convenience init(path: String, isOwn: Bool = false, orWarnIn log: NodeLog? = nil) throws(StartFailure) {
    var descriptor: Int32?
    do throws(StartFailure) { descriptor = try Self.open(path, isOwn: isOwn, awaitsReader: false) } catch {
      guard let log else { throw error }
      log.warning("\(error); its lines are dropped until it can be opened")
    }
    self.init(name: path, descriptor: descriptor) { try? LogDestination.open(path, isOwn: isOwn, awaitsReader: true) }
  }

  /// As `init(path:)`, for a log that the cluster file names. A file system that hangs delays the start only briefly.
  static func named(_ path: String, orWarnIn log: NodeLog? = nil) throws(StartFailure) -> LogDestination {
    let trial = BlockingCalls<String, Result<Bool, StartFailure>>(patience: LogLimits.stalledAfter, hasOwnDescriptors: true) {
      path in Result { () throws(StartFailure) in try tryFile(at: path) }
    }
    switch trial.valuesAtStart(for: [path])[path] {
    case .success(false): return try LogDestination(path: path, orWarnIn: log)
    case .success(true), nil: break
    case .failure(let error):
      guard let log else { throw error }
      log.warning("\(error); its lines are dropped until it can be opened")
    }
    return LogDestination(name: path, isOfWriter: true) { try? LogDestination.open(path, awaitsReader: true) }
  }

  /// Opens and closes a regular file. Returns false for anything else, since closing a FIFO would end its reader, and for a name
  /// of one of the process's descriptors.
  private static func tryFile(at path: String) throws(StartFailure) -> Bool {
    var status = stat()
    if path.hasPrefix("/dev/") || (stat(path, &status) == 0 && status.st_mode & S_IFMT != S_IFREG) { return false }
    if let descriptor = try open(path, awaitsReader: false) { close(descriptor) }
    return true
  }

  deinit {
    guard !isOfWriter, let descriptor, descriptor > STDERR_FILENO else { return }
    Self.closing.async { close(descriptor) }
  }

  var descriptor: Int32? { opened.withLock { $0 } }

  /// The file's size in bytes; zero for standard output and standard error.
  var size: Int {
    guard isOfWriter else { return (descriptor ?? 0) > STDERR_FILENO ? Int(status.st_size) : 0 }
    var named = stat()
    return stat(name, &named) == 0 ? Int(named.st_size) : 0
  }

  private var status: stat {
    var status = stat()
    fstat(descriptor ?? -1, &status)
    return status
  }

  func open() {
    guard descriptor == nil, let new = opening() else { return }
    opened.withLock { $0 = new }
  }

  /// Opens the file for appending. Returns nil for a FIFO that has no reader, unless `awaitsReader` makes it wait for one.
  static func open(_ path: String, isOwn: Bool = false, awaitsReader: Bool) throws(StartFailure) -> Int32? {
    if !isOwn, let other = other(at: path) {
      throw StartFailure("cannot write the log \(path): \(other) is there; name another file")
    }
    let flags = O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NOCTTY
    let descriptor = Glibc.open(path, awaitsReader ? flags : flags | O_NONBLOCK, 0o640)
    if descriptor >= 0 {
      if endsWithinLine(path) { _ = write([ASCII.newline], to: descriptor) }
      return descriptor
    }
    guard errno == ENXIO, !awaitsReader else {
      throw StartFailure("cannot write the log \(path): \(String(cString: strerror(errno)))")
    }
    return nil
  }

  /// Whether the file's last line lacks its newline. A power cut may leave part of a line, or zeros, which would swallow the next line.
  private static func endsWithinLine(_ path: String) -> Bool {
    var status = stat()
    guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_size > 0 else { return false }
    let file = Glibc.open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return false }
    defer { close(file) }
    var last: UInt8 = 0
    return pread(file, &last, 1, status.st_size - 1) == 1 && last != ASCII.newline
  }

  /// Returns how many of the bytes were written.
  ///
  /// - Parameter moved: is called after each write that has made progress.
  func write(_ lines: [UInt8], moved: () -> Void) -> Int {
    guard let descriptor else { return 0 }
    // A line that was cut off must not swallow the next one.
    if isCut.load(ordering: .relaxed), Self.write([ASCII.newline], to: descriptor) == nil { return 0 }
    // A pipe gets the lines in pieces that it takes atomically, so that they do not mix with those of another writer.
    let needsNoPieces = lines.count <= Int(PIPE_BUF) || status.st_mode & S_IFMT == S_IFREG
    var end = 0
    while end < lines.count,
      let count = Self.write(needsNoPieces ? lines[end...] : Self.piece(of: lines[end...]), to: descriptor)
    {
      end += count
      moved()
    }
    isCut.store(end > 0 && end < lines.count && lines[end - 1] != ASCII.newline, ordering: .relaxed)
    return end
  }

  /// The leading lines that fit into one atomic write to a pipe (pipe(7)).
  private static func piece(of lines: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
    (lines.prefix(Int(PIPE_BUF)).lastIndex(of: ASCII.newline) ?? lines.firstIndex(of: ASCII.newline)).map { lines[...$0] }
      ?? lines
  }

  private static func write(_ bytes: ArraySlice<UInt8>, to descriptor: Int32) -> Int? {
    while true {
      let count = bytes.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
      if count > 0 { return count }
      guard count < 0, errno == EINTR || errno == EAGAIN else { return nil }
      var writable = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
      poll(&writable, 1, -1)
    }
  }

  /// Describes the file at the path if it is not a log; nil for a log, or no file.
  private static func other(at path: String) -> String? {
    var status = stat()
    guard stat(path, &status) == 0 else { return nil }
    switch status.st_mode & S_IFMT {
    case S_IFREG: break
    // A terminal, /dev/null, or a pipe to a program that reads logs.
    case S_IFCHR, S_IFIFO: return nil
    case S_IFDIR: return "a directory"
    case S_IFSOCK: return "a socket"
    default: return "a device"
    }
    var start = [UInt8](repeating: 0, count: 512)
    let file = Glibc.open(path, O_RDONLY | O_CLOEXEC)
    guard file >= 0 else { return nil }
    defer { close(file) }
    let count = read(file, &start, start.count)
    let text = start.prefix(max(0, count))
    if text.starts(with: "-----BEGIN ".utf8) { return "a key or certificate" }
    if text.starts(with: "SQLite format 3".utf8) { return "a database" }
    // A power cut leaves zeros in a file that was being extended. Only binary data has other control bytes beside them.
    let isBinary = text.contains(0) && text.contains { $0 != 0 && ($0 < ASCII.tab || $0 == ASCII.delete) }
    return isBinary ? "a file with other contents" : nil
  }
}
