import Primitives
import SnapshotModel
import Traffic

/// Any bytes as `accept-encoding`: only a coding that the client names is chosen.
func fuzzAcceptEncoding(_ bytes: [UInt8]) {
  let accepted = AcceptEncoding(bytes)
  guard let chosen = accepted.choose(among: [Compressor(.gzip()), Compressor(.brotli()), Compressor(.zstd())]) else { return }
  let text = bytes.filter { $0 != 0x20 && $0 != 0x09 }.map(ASCII.lowercased)
  promise(
    text.contains(UInt8(ascii: "*")) || text.contains(Array(chosen.library.coding.utf8)), "the client has named the coding")
  promise(accepted.choose(among: [chosen]) == chosen, "the choice holds without the others")
}
