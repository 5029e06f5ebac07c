import Glibc

/// Small files and directories of the system.
enum SystemFile {
  static func text(_ path: String) -> String? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return nil }
    defer { close(descriptor) }
    var bytes = [UInt8](repeating: 0, count: CaptureLimits.textBytesMax)
    let count = read(descriptor, &bytes, bytes.count)
    return bytes.indices.contains(count) ? String(decoding: bytes[..<count], as: UTF8.self) : nil
  }

  /// Writes in place, as files of the kernel need it.
  static func write(_ text: String, to path: String) throws(CaptureError) {
    let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw CaptureError("open \(path)", code: errno) }
    defer { close(descriptor) }
    guard Glibc.write(descriptor, text, text.utf8.count) == text.utf8.count else {
      throw CaptureError("write \(path)", code: errno)
    }
  }

  static func status(_ path: String) -> stat? {
    var status = stat()
    return stat(path, &status) == 0 ? status : nil
  }

  /// The paths of the subdirectories. `glob` would treat the backslashes in control group names as escapes.
  static func directories(in directory: String) -> [String] {
    guard let stream = opendir(directory) else { return [] }
    defer { closedir(stream) }
    var found: [String] = []
    while let entry = readdir(stream) {
      guard entry.pointee.d_type == DT_DIR, let offset = MemoryLayout<dirent>.offset(of: \.d_name) else { continue }
      let name = String(cString: UnsafeRawPointer(entry).advanced(by: offset).assumingMemoryBound(to: CChar.self))
      if name != ".", name != ".." { found.append("\(directory)/\(name)") }
    }
    return found
  }

  static func names(in directory: String) -> [String] {
    var found = glob_t()
    defer { globfree(&found) }
    guard glob("\(directory)/*", GLOB_NOESCAPE, nil, &found) == 0 else { return [] }
    return (0..<Int(found.gl_pathc)).compactMap { index in
      found.gl_pathv[index].map { String(cString: $0 + directory.utf8.count + 1) }
    }
  }
}
