import Consensus
import Glibc
import Primitives

/// The file `raft.mark`, which keeps the latest vote and log position outside SQLite, so that lost writes are noticed. It is
/// updated in place after each write to the store, and alternates between two slots, so that a torn write leaves the previous
/// mark intact.
///
/// A slot is `length varint · sequence u64 · hard state · last index u64 · its term u64 · other voters u8 · CRC-32C u32`.
final class WatermarkFile {
  /// Each slot fills one disk page, so that a bad sector damages only one of them.
  private static let slotBytes = 4_096
  private static let slots = 2

  let file: String
  private let descriptor: Int32
  private var sequence: UInt64 = 0
  /// The most recent watermark, or nil if none has been written.
  private(set) var latest: Watermark?

  init(directory: String) throws(StorageError) {
    file = directory + "/raft.mark"
    descriptor = open(file, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else { throw .cannotOpen(file: file, detail: String(cString: strerror(errno))) }
    for slot in 0..<Self.slots {
      guard let (number, mark) = read(slot), latest == nil || number > sequence else { continue }
      sequence = number
      latest = mark
    }
  }

  deinit { close(descriptor) }

  /// Overwrites the older slot. The write always survives a process crash, but a power cut only with `isSynced`.
  func write(_ mark: Watermark, isSynced: Bool) throws(StorageError) {
    var body = ByteWriter(reserving: 128)
    body.uint64(sequence &+ 1)
    mark.hardState.encode(to: &body)
    body.uint64(mark.last.index.number)
    body.uint64(mark.last.term.number)
    body.bool(mark.hasOthers)
    var slot = ByteWriter(reserving: 160)
    slot.lengthPrefixed(body.bytes)
    slot.uint32(CRC32C.checksum(of: body.bytes))
    // The first write allocates the whole file, so that later ones cannot hit a full disk.
    let isFirstWrite: Bool = latest == nil
    let bytes =
      isFirstWrite ? slot.bytes + [UInt8](repeating: 0, count: Self.slotBytes * Self.slots - slot.bytes.count) : slot.bytes
    let offset = isFirstWrite ? 0 : Int(truncatingIfNeeded: sequence % UInt64(Self.slots)) * Self.slotBytes
    let count = bytes.withUnsafeBytes { pwrite(descriptor, $0.baseAddress, $0.count, off_t(offset)) }
    guard count == bytes.count else { throw .full(file: file, detail: String(cString: strerror(count < 0 ? errno : ENOSPC))) }
    if isSynced || isFirstWrite { try sync() }
    sequence &+= 1
    latest = mark
  }

  func sync() throws(StorageError) {
    guard fdatasync(descriptor) == 0 else { throw .io(file: file, detail: String(cString: strerror(errno))) }
  }

  /// Returns a slot's sequence number and watermark, or nil if the slot is empty or damaged.
  private func read(_ slot: Int) -> (UInt64, Watermark)? {
    var bytes = [UInt8](repeating: 0, count: Self.slotBytes)
    let count = pread(descriptor, &bytes, bytes.count, off_t(slot * Self.slotBytes))
    guard count > 0 else { return nil }
    var reader = ByteReader(bytes[..<count])
    guard let body = try? reader.lengthPrefixed(max: Self.slotBytes), let checksum = try? reader.uint32(),
      checksum == CRC32C.checksum(of: Array(body))
    else { return nil }
    var fields = ByteReader(body)
    guard let number = try? fields.uint64(), number > 0, let hardState = try? HardState(from: &fields),
      let index = try? fields.uint64(), let term = try? fields.uint64(), let hasOthers = try? fields.bool()
    else { return nil }
    let last = LogPosition(index: LogIndex(index), term: Term(term))
    return (number, Watermark(hardState: hardState, last: last, hasOthers: hasOthers))
  }
}

extension HardState {
  func encode(to writer: inout ByteWriter) {
    writer.uint64(term.number)
    writer.string(vote?.string ?? "")
    writer.bool(isFounder)
    writer.uint64(newcomerSince?.number ?? 0)
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    let term = Term(try reader.uint64())
    let vote = try reader.string(max: NodeName.bytesMax)
    self.init(term: term, vote: try? NodeName(vote))
    // The remaining fields were added later: format 1 originally had only the term and the vote.
    guard !reader.isAtEnd else { return }
    isFounder = try reader.bool()
    let since = try reader.uint64()
    if since > 0 { newcomerSince = Term(since) }
  }
}
