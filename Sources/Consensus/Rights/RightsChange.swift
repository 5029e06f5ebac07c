import Primitives

/// One change of the cluster's `Rights`. Only control nodes propose them.
public enum RightsChange: Hashable, Sendable {
  case harden(Bool)
  /// Replaces the grant of a node that is a worker already.
  case grant(NodeName, WorkerGrant)

  func encode(to writer: inout ByteWriter) {
    switch self {
    case .harden(let isHardened):
      writer.uint8(1)
      writer.bool(isHardened)
    case .grant(let node, let grant):
      writer.uint8(2)
      writer.string(node.string)
      grant.encode(to: &writer)
    }
  }

  init(from reader: inout ByteReader) throws(ByteError) {
    switch try reader.uint8() {
    case 1: self = .harden(try reader.bool())
    case 2: self = .grant(try reader.nodeName(), try WorkerGrant(from: &reader))
    default: throw .malformed
    }
  }
}

extension ControlState {
  mutating func changeRights(_ change: RightsChange) -> Outcome {
    let before = rights
    switch change {
    case .harden(let isHardened): rights.isHardened = isHardened
    case .grant(let node, let grant):
      guard rights.isWorker(node) else { return .invalid(.unknownNode) }
      rights.workers[node] = grant
    }
    return rights == before ? .unchanged(revision: revision) : .applied(revision: revision)
  }
}
