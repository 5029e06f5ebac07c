import Capture

/// Any bytes as a saved firewall and as keepalived.conf.
func fuzzHostFiles(_ bytes: [UInt8]) {
  let ruleset = SavedRuleset(bytes)
  promise(ruleset.meshTables.isEmpty == (ruleset.remainder == bytes), "only the mesh's tables are removed")
  promise(SavedRuleset(ruleset.remainder).meshTables.isEmpty, "one pass removes them all")
  _ = KeepalivedFile.virtualAddresses(in: String(decoding: bytes, as: UTF8.self))
}
