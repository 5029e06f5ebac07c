import Glibc
import Networking
import Primitives
import SnapshotModel
import WebAssembly

enum WASIError: UInt32, Error {
  case badDescriptor = 8
  case fault = 21
  case invalid = 28
  case notSupported = 58
}

// The part of WASI that language runtimes need to start. A module has no files and no sockets.
extension HostCall {
  static func wasi(_ name: String) -> WasmVM.HostBody {
    switch name {
    case "fd_write": return { try $0.writeOutput() }
    case "fd_fdstat_get": return { try $0.describeOutput() }
    case "clock_time_get": return { try $0.readClock() }
    case "random_get": return { try $0.fillRandom() }
    case "environ_sizes_get": return { try $0.putSizes(of: $0.environment) }
    case "environ_get": return { try $0.putEnvironment() }
    case "args_sizes_get": return { try $0.putSizes(of: []) }
    case "args_get", "sched_yield", "fd_fdstat_set_flags": return { _ in }
    case "poll_oneoff": return { try $0.poll() }
    case "proc_exit": return { throw WasmError("the module exited with status \($0.number())") }
    default: return { _ in throw name.hasPrefix("fd_") ? WASIError.badDescriptor : WASIError.notSupported }
    }
  }

  private mutating func writeOutput() throws {
    let vectorBytes = 8
    let descriptor = number()
    let address = number()
    let count = min(Int(number()), Int(UIO_MAXIOV))
    guard descriptor == STDOUT_FILENO || descriptor == STDERR_FILENO else { throw WASIError.badDescriptor }
    let vectors = try memory(at: address, count: count * vectorBytes)
    var line: [UInt8] = []
    var written: UInt32 = 0
    for index in 0..<count {
      let (start, length) = vectors.loadUnaligned(fromByteOffset: index * vectorBytes, as: (UInt32, UInt32).self)
      line += try memory(at: start, count: Int(length)).prefix(FilterLimits.logLineBytes - line.count)
      written &+= length
    }
    if line.last == UInt8(ascii: "\n") { line.removeLast() }
    if !line.isEmpty { machine.instance.log(descriptor == STDOUT_FILENO ? .info : .error, line) }
    try put(written)
  }

  private mutating func describeOutput() throws {
    let characterDevice: UInt64 = 2
    let writeRight: UInt64 = 1 << 6
    let descriptor = number()
    let address = number()
    guard descriptor <= STDERR_FILENO else { throw WASIError.badDescriptor }
    try write([characterDevice, writeRight, 0].flatMap(\.wasmBytes), at: address)
  }

  private mutating func readClock() throws {
    let clock = number()
    // Skip the argument for the precision.
    _ = wideNumber()
    try put(clock == CLOCK_REALTIME ? wallClockNanoseconds() : UInt64((EventLoop.monotonicNow() - .zero).nanosecondsClamped))
  }

  private mutating func fillRandom() throws {
    let address = number()
    let count = Int(number())
    guard count <= FilterLimits.randomBytes else { throw WASIError.invalid }
    if count > 0 { try write(secureRandom(count: count), at: address) }
  }

  /// Returns at once without events: a module must not block its worker, and Go's runtime takes an error for fatal.
  private mutating func poll() throws {
    // Skip the addresses of the subscriptions and the events, and their count.
    _ = (number(), number(), number())
    try put(UInt32(0))
  }

  /// The environment, as NUL-terminated `NAME=value` strings.
  private var environment: [[UInt8]] {
    let plugin = machine.plugin
    let workload = machine.instance.workload
    let ofSidecar = [
      "POD_NAME": workload.name, "POD_NAMESPACE": workload.namespace, "SERVICE_ACCOUNT": workload.serviceAccount,
    ]
    var variables = plugin.environment
    for name in plugin.hostVariables {
      variables[name] = ofSidecar[name] ?? (plugin.readsNodeEnvironment ? getenv(name).map { String(cString: $0) } : nil)
    }
    return variables.sorted { $0.key < $1.key }.map { Array("\($0.key)=\($0.value)\0".utf8) }
  }

  private mutating func putSizes(of texts: [[UInt8]]) throws {
    try put(UInt32(texts.count))
    try put(UInt32(texts.joined().count))
  }

  private mutating func putEnvironment() throws {
    let table = number()
    var next = number()
    var addresses: [UInt8] = []
    for text in environment {
      try write(text, at: next)
      addresses += next.wasmBytes
      next += UInt32(text.count)
    }
    try write(addresses, at: table)
  }
}
