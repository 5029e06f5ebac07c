import WebAssembly

/// Takes a module out of gzip and tar.
enum ModuleArchive {
  private static let wasmMagic: [UInt8] = [0x00, 0x61, 0x73, 0x6D]
  private static let gzipMagic: [UInt8] = [0x1F, 0x8B]

  static func unpack(_ packed: [UInt8]) throws -> [UInt8] {
    let bytes = packed.starts(with: gzipMagic) ? try inflate(packed) : packed
    if bytes.starts(with: wasmMagic) { return bytes }
    let modules = files(inTar: bytes).filter { $0.content.starts(with: wasmMagic) }
    guard let file = modules.first(where: { $0.name.split(separator: "/").last == "plugin.wasm" }) ?? modules.first else {
      throw WasmError("it is neither a WebAssembly module nor a gzip or tar file with one")
    }
    return Array(file.content)
  }

  /// Returns the files of a tar archive (POSIX, ustar), up to the first damaged entry.
  private static func files(inTar bytes: [UInt8]) -> [(name: String, content: ArraySlice<UInt8>)] {
    let block = 512
    let nameField = 0..<100
    let sizeField = 124..<136
    var files: [(name: String, content: ArraySlice<UInt8>)] = []
    var rest = bytes[...]
    func text(_ field: Range<Int>) -> String {
      String(decoding: rest.dropFirst(field.lowerBound).prefix(field.count).prefix { $0 != 0 }, as: UTF8.self)
    }
    while let size = Int(text(sizeField).filter { $0 != " " }, radix: 8), size >= 0, block + size <= rest.count {
      files.append((text(nameField), rest.dropFirst(block).prefix(size)))
      rest = rest.dropFirst(block + (size + block - 1) / block * block)
    }
    return files
  }

  private static func inflate(_ packed: [UInt8]) throws -> [UInt8] {
    guard let zlib = Zlib.system else { throw WasmError("unpacking it needs zlib: sudo apt-get install zlib1g") }
    do throws(Zlib.Failure) { return try zlib.inflate(packed, .gzip, limit: ModuleLimits.bytes) } catch {
      throw WasmError(
        error == .tooLong ? "unpacked it has more than \(ModuleLimits.bytes >> 20) MiB" : "its gzip data is damaged")
    }
  }
}
