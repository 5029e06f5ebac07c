import FoundationEssentials

@testable import Capture

/// Any bytes as a saved firewall, keepalived.conf, firewalld's zones, a unit's options, and Docker's files and answers.
func fuzzHostFiles(_ bytes: [UInt8]) {
  let (ruleset, text) = (SavedRuleset(bytes), String(decoding: bytes, as: UTF8.self))
  promise(ruleset.meshTables.isEmpty == (ruleset.remainder == bytes), "only the mesh's tables are removed")
  promise(SavedRuleset(ruleset.remainder).meshTables.isEmpty, "one pass removes them all")
  _ = KeepalivedFile.virtualAddresses(in: text)
  _ = OptionsFile.arguments(ofLine: text)
  _ = FirewalldZone.all(in: "a\n " + text).map { $0.admits(80, .tcp, services: ["http"]) }
  promise(
    OptionsFile.arguments(ofLine: OptionsFile.line("A", [text, "b"])) == [text, "b"], "options are read as they were written")
  if let selector = try? ContainerSelector(instance: text) {
    promise((try? ContainerSelector(instance: selector.instance)) == selector, "a unit's name leads back to its selector")
  }
  if let file = try? DockerDaemonFile(bytes), file.text.utf8.count < 1 << 20 {
    promise((try? DockerDaemonFile(Array(file.text.utf8)))?.text == file.text, "Docker's settings are kept")
  }
  if let spec = try? JSONDecoder().decode(PodmanSpec.self, from: Data(bytes)) {
    promise(!spec.container(starting: 1).ports.contains(0), "no port is 0")
  }
  if let details = try? JSONDecoder().decode(EngineContainer.Details.self, from: Data(bytes)) {
    promise(
      ComposeProject(portsMax: 64).ports(of: EngineContainer(name: "a", details)).count <= 64, "a workload has at most 64 ports"
    )
  }
}
