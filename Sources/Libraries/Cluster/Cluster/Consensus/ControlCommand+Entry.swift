import Consensus
import Primitives
import Transport

extension ControlCommand {
  /// Encodes the command for the Raft log. Throws unless it decodes again, as a bad entry would halt every node for good.
  @discardableResult
  public func checkedBytes() throws(MeshError) -> [UInt8] {
    let bytes = encoded()
    guard bytes.count <= RaftLimits.commandBytesMax else { throw MeshError(RejectionReason.tooLarge(bytes: bytes.count)) }
    do { _ = try ControlCommand(decoding: bytes) } catch {
      throw error == .tooLong
        ? MeshError(.tooLarge, "a list, name or text of the change is longer than the cluster stores")
        : MeshError(.invalid, "the cluster cannot store the change: \(error)")
    }
    return bytes
  }
}
