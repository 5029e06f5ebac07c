import Networking
import Primitives
import SnapshotModel
import Synchronization

/// Gives each workload and identity a number that is unique for the life of the process. Snapshot indices get reused, and a
/// pooled connection must never serve another identity.
enum SourceNumbers {
  private struct Book {
    var known: [String: (number: Int32, absentSince: Instant?)] = [:]
    var count: Int = 0
  }

  private static let book: Mutex<Book> = Mutex(Book())

  /// The numbers of the local workloads. One that has left keeps its number for as long as its idle connections last.
  static func numbers(in snapshot: MeshSnapshot) -> [Int32] {
    let now = EventLoop.monotonicNow()
    return book.withLock { book in
      book.known = book.known.compactMapValues { entry in
        let since: Instant = entry.absentSince ?? now
        return now - since > ProxyLimits.meshIdle ? nil : (entry.number, since)
      }
      return snapshot.localWorkloads.map { workload in
        guard snapshot.workloads.indices.contains(workload.workload) else { return -1 }
        let name = "\(snapshot.workloads[workload.workload].key) \(workload.identity)"
        let known: Int32? = book.known[name]?.number
        let number: Int32 = known ?? Int32(clamping: book.count)
        if known == nil { book.count += 1 }
        book.known[name] = (number, nil)
        return number
      }
    }
  }
}
