import Glibc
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

  /// As far as the archive is whole (POSIX, ustar).
  private static func files(inTar bytes: [UInt8]) -> [(name: String, content: ArraySlice<UInt8>)] {
    let (block, nameField, sizeField) = (512, 0..<100, 124..<136)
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

  /// zlib's `z_stream`.
  private struct Stream {
    var input: (next: UnsafeRawPointer?, available: UInt32, total: Int) = (nil, 0, 0)
    var output: (next: UnsafeMutableRawPointer?, available: UInt32, total: Int) = (nil, 0, 0)
    var others = (0, 0, 0, 0, 0, 0, 0, 0)
  }

  /// zlib is opened only here, so that other nodes do not map it.
  private static func inflate(_ packed: [UInt8]) throws -> [UInt8] {
    guard let library = dlopen("libz.so.1", RTLD_NOW), let beginSymbol = dlsym(library, "inflateInit2_"),
      let stepSymbol = dlsym(library, "inflate"), let endSymbol = dlsym(library, "inflateEnd")
    else { throw WasmError("unpacking it needs zlib: sudo apt-get install zlib1g") }
    typealias Raw = UnsafeMutableRawPointer
    let begin = unsafeBitCast(beginSymbol, to: (@convention(c) (Raw, Int32, UnsafePointer<CChar>, Int32) -> Int32).self)
    let step = unsafeBitCast(stepSymbol, to: (@convention(c) (Raw, Int32) -> Int32).self)
    let end = unsafeBitCast(endSymbol, to: (@convention(c) (Raw) -> Int32).self)
    let (ok, streamEnd, noFlush, gzipWindowBits): (Int32, Int32, Int32, Int32) = (0, 1, 0, 31)
    let stream = UnsafeMutablePointer<Stream>.allocate(capacity: 1)
    let chunk = UnsafeMutableRawBufferPointer.allocate(byteCount: ModuleLimits.partBytes, alignment: 1)
    stream.initialize(to: Stream())
    var status = begin(stream, gzipWindowBits, "1", Int32(MemoryLayout<Stream>.size))
    defer {
      _ = end(stream)
      stream.deallocate()
      chunk.deallocate()
    }
    var bytes: [UInt8] = []
    packed.withUnsafeBytes { input in
      stream.pointee.input = (input.baseAddress, UInt32(input.count), 0)
      while status == ok, bytes.count <= ModuleLimits.bytes {
        stream.pointee.output = (chunk.baseAddress, UInt32(chunk.count), bytes.count)
        status = step(stream, noFlush)
        bytes += chunk.dropLast(Int(stream.pointee.output.available))
      }
    }
    guard bytes.count <= ModuleLimits.bytes else {
      throw WasmError("unpacked it has more than \(ModuleLimits.bytes >> 20) MiB")
    }
    guard status == streamEnd else { throw WasmError("its gzip data is damaged") }
    return bytes
  }
}
