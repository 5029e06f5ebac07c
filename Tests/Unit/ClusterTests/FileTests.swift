import FoundationEssentials
import Glibc
import Testing

@testable import Cluster

/// Where people tell the program to write: files, links to them, and what is no file.
struct FileTests {
  private func text(_ path: String) throws -> String { String(decoding: try readFile(path, bytesMax: 1_000), as: UTF8.self) }
  private func write(_ text: String, _ path: String) throws { try replaceFile(path, with: Array(text.utf8), mode: 0o600) }
  private func kind(_ path: String) -> mode_t {
    var status = stat()
    return lstat(path, &status) == 0 ? status.st_mode & S_IFMT : 0
  }

  @Test func `a file is replaced as a whole, and nothing is left beside it`() throws {
    let directory = try StorageTests.Directory()
    let path = "\(directory.path)/backup"
    try write("mine", "\(path).new")
    for content in ["one", "two"] {
      try write(content, path)
      #expect(try text(path) == content)
    }
    #expect(try FileManager.default.contentsOfDirectory(atPath: directory.path).sorted() == ["backup", "backup.new"])
    #expect(try text("\(path).new") == "mine")
    #expect(throws: FileError.self) { try write("x", "\(directory.path)/nowhere/backup") }
  }

  @Test func `a link stays, and the file behind it is replaced`() throws {
    let directory = try StorageTests.Directory()
    let (file, link) = ("\(directory.path)/file", "\(directory.path)/link")
    try write("old", file)
    symlink("file", link)
    try write("new", link)
    #expect(kind(link) == S_IFLNK)
    #expect(try text(file) == "new")
    symlink("gone", "\(directory.path)/dangling")
    #expect(throws: FileError.self) { try write("x", "\(directory.path)/dangling") }
    #expect(kind("\(directory.path)/dangling") == S_IFLNK)
  }

  @Test func `a device and a pipe are written into, and stay what they are`() async throws {
    let directory = try StorageTests.Directory()
    let device = "\(directory.path)/null"
    symlink("/dev/null", device)
    try write("x", device)
    #expect(kind(device) == S_IFLNK && kind("/dev/null") == S_IFCHR)
    #expect(throws: FileError.self) { try write("x", "/dev/full") }
    let pipe = "\(directory.path)/pipe"
    #expect(mkfifo(pipe, 0o600) == 0)
    // Opened for both, so that nobody waits for the other side.
    let reader = open(pipe, O_RDWR | O_CLOEXEC)
    defer { close(reader) }
    try write("through", pipe)
    var bytes = [UInt8](repeating: 0, count: 20)
    let count = read(reader, &bytes, bytes.count)
    #expect(count == 7)
    #expect(kind(pipe) == S_IFIFO)
  }

  @Test func `a descriptor of the process is written into, where a shell has put it`() throws {
    let directory = try StorageTests.Directory()
    let path = "\(directory.path)/log"
    try write("first ", path)
    let descriptor = open(path, O_WRONLY | O_APPEND | O_CLOEXEC)
    defer { close(descriptor) }
    symlink("/proc/self/fd/\(descriptor)", "\(directory.path)/own")
    for name in ["/dev/fd/\(descriptor)", "/proc/self/fd/\(descriptor)", "\(directory.path)/own"] { try write("more ", name) }
    #expect(try text(path) == "first more more more ")
    #expect(ownDescriptor("/dev/stdout") == 1 && ownDescriptor(path) == nil && ownDescriptor("/dev/fd/x") == nil)
  }
}
