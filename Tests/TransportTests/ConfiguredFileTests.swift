import FoundationEssentials
import Glibc
import Networking
import Testing

/// Files and sockets that objects of the configuration name.
@Suite struct ConfiguredFileTests: ~Copyable {
  private let root = "/tmp/mesh-files-\(getpid())-\(UInt32.random(in: .min ... .max))"

  init() throws {
    try FileManager.default.createDirectory(atPath: "\(root)/data/pki", withIntermediateDirectories: true)
    for name in ["data/\(DataDirectories.lockName)", "data/pki/key.pem", "own.pem"] {
      try Data("text".utf8).write(to: URL(filePath: "\(root)/\(name)"))
    }
  }

  deinit { try? FileManager.default.removeItem(atPath: root) }

  private func outcome(_ path: String) -> String {
    do { return String(decoding: try ConfiguredFile.pem(path), as: UTF8.self) } catch { return error.description }
  }

  @Test func `only regular files are read`() {
    mkfifo("\(root)/fifo", 0o600)
    symlink("own.pem", "\(root)/link")
    let outcomes = ["\(root)/link", "\(root)/fifo", "/dev/zero", root, "/proc/self/environ"].map { outcome($0) }
    #expect(outcomes[0] == "text" && outcomes[4].hasSuffix("is a file of the kernel"))
    #expect(outcomes[1...3].allSatisfy { $0.hasSuffix("is not a regular file") }, "\(outcomes)")
  }

  @Test func `a file is read up to the caller's limit`() throws {
    let path = "\(root)/own.pem"
    #expect(try ConfiguredFile.read(path, bytesMax: 4) == Array("text".utf8))
    let error = #expect(throws: FileReadError.self) { try ConfiguredFile.read(path, bytesMax: 3) }
    #expect(error?.description == "\(path) has more than 3 bytes")
  }

  @Test func `no way leads to a file of a data directory`() {
    symlink("data/pki", "\(root)/link")
    let descriptor = open("\(root)/data/pki/key.pem", O_RDONLY)
    defer { close(descriptor) }
    let paths = [
      "\(root)/data/pki/key.pem", "\(root)/link/key.pem", "\(root)/link/../pki//key.pem", "/proc/self/fd/\(descriptor)",
      "/proc/self/root\(root)/data/pki/key.pem",
    ]
    let outcomes = paths.map { outcome($0) }
    #expect(outcomes.allSatisfy { $0.contains("lies in the data directory of a node") }, "\(outcomes)")
  }

  @Test func `a socket of this process is known by any of its names`() throws {
    let listener = try Listener(on: .unix(path: "\(root)/a.sock"))
    symlink("a.sock", "\(root)/soft")
    link("\(root)/a.sock", "\(root)/hard")
    for name in ["a.sock", "soft", "hard"] {
      let address = SocketAddress.unix(path: "\(root)/\(name)")
      let isReached = NodeSockets.areReached(by: try Socket.connect(to: address), at: address)
      #expect(isReached, "\(name)")
    }
    _ = consume listener
  }
}
