import Capture

/// Any bytes as the listing of an nftables set.
func fuzzStrictResets(_ bytes: [UInt8]) {
  let resets = StrictResets.all(in: String(decoding: bytes, as: UTF8.self))
  promise(resets.allSatisfy { !$0.address.isEmpty && !$0.address.contains(where: \.isWhitespace) }, "an address is one word")
}
