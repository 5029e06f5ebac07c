import FoundationEssentials
import Glibc
import Networking
import Primitives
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

  @Test func `a link does not lead out of a root`() throws {
    try FileManager.default.createDirectory(atPath: "\(root)/shop/live", withIntermediateDirectories: true)
    try Data("shop".utf8).write(to: URL(filePath: "\(root)/shop/ca.pem"))
    symlink("../ca.pem", "\(root)/shop/live/inside")
    symlink("../own.pem", "\(root)/shop/outside")
    symlink("\(root)/own.pem", "\(root)/shop/absolute")
    symlink("../own.pem", "\(root)/shop/named")
    symlink("\(root)/shop/live", "\(root)/shop/current")
    symlink("\(root)/shop", "\(root)/shop/top")
    let files = PathRoots(["\(root)/shop", "\(root)/shop/named", "\(root)/data"])
    func read(_ name: String, others: Set<String>? = []) -> String {
      let roots = HostRoots(files: files, others: others)
      do {
        return String(decoding: try ConfiguredFile.read("\(root)/\(name)", bytesMax: 9, within: roots), as: UTF8.self)
      } catch { return error.description }
    }
    #expect([read("shop/live/inside"), read("shop/named"), read("own.pem", others: nil)] == ["shop", "text", "text"])
    #expect([read("shop/current/inside"), read("shop/top/ca.pem")] == ["shop", "shop"])
    #expect(["shop/outside", "shop/../own.pem"].map { read($0, others: ["\(root)/\($0)"]) } == ["text", "text"])
    #expect(read("data/pki/key.pem", others: ["\(root)/data/pki/key.pem"]).contains("data directory"))
    #expect(read("shop/top/outside").contains("leaves its root"))
    #expect([read("shop/outside"), read("shop/absolute", others: nil)].allSatisfy { $0.contains("leaves its root") })
    #expect([read("own.pem"), read("shop/../own.pem")].allSatisfy { $0.contains("none of the fileRoots") })
    #expect(read("shop/live").hasSuffix("is not a regular file") && read("data/pki/key.pem").contains("data directory"))
  }

  @Test func `a link leads neither a connection nor a listener out of a root of sockets`() throws {
    try FileManager.default.createDirectory(atPath: "\(root)/shop", withIntermediateDirectories: true)
    let inside = try Listener(on: .unix(path: "\(root)/shop/a.sock"))
    let outside = try Listener(on: .unix(path: "\(root)/b.sock"))
    symlink("..", "\(root)/shop/up")
    let roots = HostRoots(sockets: PathRoots(["\(root)/shop", "\(root)/data"]))
    func code(_ act: () throws -> Void) -> Int32 {
      do { try act() } catch { return (error as? SystemError)?.code ?? -1 }
      return 0
    }
    let calls = ["shop/a.sock", "shop/up/b.sock"].map { name in code { _ = try roots.connect(toSocket: "\(root)/\(name)") } }
    let binds = ["shop/new", "shop/up/new", "data/new"].map { name in
      code { try roots.checkDirectory(ofSocket: "\(root)/\(name)") }
    }
    #expect(calls == [0, EXDEV] && binds == [0, EXDEV, EACCES])
    _ = consume inside
    _ = consume outside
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
