import Cluster
import Glibc
import WebAssembly

/// Modules on the disk: `DIGEST.wasm`, its machine code `DIGEST.compiled`, and `KEY.source` with a source's digest.
struct ModuleFiles: Sendable {
  private static let digestLength = 64

  let directory: String

  private func digest(of key: String) throws -> String {
    String(decoding: try readFile("\(directory)/\(key).source", bytesMax: Self.digestLength), as: UTF8.self)
  }

  func load(_ key: String) throws -> WasmModule {
    let digest = try digest(of: key)
    let bytes = try readFile("\(directory)/\(digest).wasm", bytesMax: ModuleLimits.bytes)
    try bytes.check(digest: digest, of: "the file")
    return try compile(bytes, digest)
  }

  /// Stores the module before compiling it, so that other nodes can get it meanwhile. One that fails is fetched again.
  func compileAndKeep(_ bytes: [UInt8], as key: String) throws -> WasmModule {
    let digest = bytes.hexDigest
    try createDirectories(directory)
    try replaceFile("\(directory)/\(digest).wasm", with: bytes, mode: 0o600)
    try replaceFile("\(directory)/\(key).source", with: Array(digest.utf8), mode: 0o600)
    do { return try compile(bytes, digest) } catch {
      unlink("\(directory)/\(key).source")
      throw error
    }
  }

  private func compile(_ bytes: [UInt8], _ digest: String) throws -> WasmModule {
    let path = "\(directory)/\(digest).compiled"
    // Wasmtime refuses the code of another version or processor.
    if let module = try? WasmModule(precompiledAt: path) { return module }
    let module = try WasmModule(compiling: bytes)
    try? replaceFile(path, with: module.precompiled(), mode: 0o600)
    return module
  }

  func part(_ key: String, at offset: Int) -> ModulePart? {
    guard let digest = try? digest(of: key) else { return nil }
    let descriptor = open("\(directory)/\(digest).wasm", O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return nil }
    defer { close(descriptor) }
    var bytes = [UInt8](repeating: 0, count: ModuleLimits.partBytes)
    let count = pread(descriptor, &bytes, ModuleLimits.partBytes, offset)
    return count < 0 ? nil : ModulePart(digest: digest, bytes: Array(bytes[..<count]))
  }

  /// Removes the files that have been unused for long. A file's modification time records its last use.
  func removeUnused(keeping keys: [String]) {
    let used = Set(keys + keys.compactMap { try? digest(of: $0) })
    for name in fileNames(in: directory) {
      let path = "\(directory)/\(name)"
      var status = stat()
      if used.contains(String(name.prefix(Self.digestLength))) {
        utimes(path, nil)
      } else if stat(path, &status) == 0, time(nil) - status.st_mtim.tv_sec > ModuleLimits.unusedSeconds {
        unlink(path)
      }
    }
  }
}
