/// The system's zlib, for packed modules, plug-ins and compressed responses.
public final class Zlib: @unchecked Sendable {
  public enum Failure: Error { case damaged, tooLong }

  /// zlib's `windowBits`.
  public enum Format: Int32 {
    case zlib = 15
    case gzip = 31
  }

  /// zlib's `z_stream`.
  public struct Stream {
    public var input: (next: UnsafeRawPointer?, available: UInt32, total: Int) = (nil, 0, 0)
    public var output: (next: Raw?, available: UInt32, total: Int) = (nil, 0, 0)
    private var others = (0, 0, 0, 0, 0, 0, 0, 0)

    public init() {}
  }

  public typealias Raw = UnsafeMutableRawPointer

  /// nil where it is not installed.
  public static let system = Zlib()
  private static let ok: Int32 = 0
  private static let streamEnd: Int32 = 1

  private let inflateBegin: @convention(c) (Raw, Int32, UnsafePointer<CChar>, Int32) -> Int32
  private let inflateStep: @convention(c) (Raw, Int32) -> Int32
  private let inflateEnd: @convention(c) (Raw) -> Int32
  private let compressBound: @convention(c) (Int) -> Int
  private let compressWhole: @convention(c) (Raw, UnsafeMutablePointer<Int>, UnsafeRawPointer, Int) -> Int32
  public let deflateBegin: @convention(c) (Raw, Int32, Int32, Int32, Int32, Int32, UnsafePointer<CChar>, Int32) -> Int32
  public let deflateStep: @convention(c) (Raw, Int32) -> Int32
  public let deflateEnd: @convention(c) (Raw) -> Int32

  private init?() {
    let names = [
      "inflateInit2_", "inflate", "inflateEnd", "compressBound", "compress", "deflateInit2_", "deflate", "deflateEnd",
    ]
    guard let functions = LoadedFunctions(names, of: "libz.so.1") else { return nil }
    inflateBegin = functions[0]
    inflateStep = functions[1]
    inflateEnd = functions[2]
    compressBound = functions[3]
    compressWhole = functions[4]
    deflateBegin = functions[5]
    deflateStep = functions[6]
    deflateEnd = functions[7]
  }

  /// Compresses the bytes in zlib format. Returns nil if memory runs out.
  public func compress(_ bytes: [UInt8]) -> [UInt8]? {
    var count = compressBound(bytes.count)
    var packed = [UInt8](repeating: 0, count: count)
    return compressWhole(&packed, &count, bytes, bytes.count) == Self.ok ? Array(packed[..<count]) : nil
  }

  public func inflate(_ packed: [UInt8], _ format: Format, limit: Int) throws(Failure) -> [UInt8] {
    let noFlush: Int32 = 0
    let stream = UnsafeMutablePointer<Stream>.allocate(capacity: 1)
    let chunk = UnsafeMutableRawBufferPointer.allocate(byteCount: WasmLimits.inflateStepBytes, alignment: 1)
    stream.initialize(to: Stream())
    var status = inflateBegin(stream, format.rawValue, "1", Int32(MemoryLayout<Stream>.size))
    defer {
      _ = inflateEnd(stream)
      stream.deallocate()
      chunk.deallocate()
    }
    var bytes: [UInt8] = []
    packed.withUnsafeBytes { input in
      stream.pointee.input = (input.baseAddress, UInt32(input.count), 0)
      while status == Self.ok, bytes.count <= limit {
        stream.pointee.output = (chunk.baseAddress, UInt32(chunk.count), bytes.count)
        status = inflateStep(stream, noFlush)
        bytes += UnsafeRawBufferPointer(rebasing: chunk.dropLast(Int(stream.pointee.output.available)))
      }
    }
    guard bytes.count <= limit else { throw .tooLong }
    guard status == Self.streamEnd else { throw .damaged }
    return bytes
  }
}
