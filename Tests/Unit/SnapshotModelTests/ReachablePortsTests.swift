import Testing

@testable import SnapshotModel

@Suite struct ReachablePortsTests {
  private func read(_ value: String) -> [UInt16] { ReachablePorts(labels: [ReachablePorts.label: value]).ports }

  @Test func `a label gives back the ports that it was made of`() {
    let ports: Set<UInt16> = [0, 80, 5999, 6000, 6001, 65535]
    #expect(ReachablePorts(ports).labelValue == "0.80.5999-6001.65535")
    #expect(read(ReachablePorts(ports).labelValue) == ports.sorted())
    #expect(ReachablePorts([]).labelValue.isEmpty && ReachablePorts(labels: [:]).ports.isEmpty)
  }

  @Test func `ports beyond the limits are left out`() {
    let scattered = ReachablePorts(Set(stride(from: 8000, to: 8200, by: 2)))
    #expect(scattered.labelValue.utf8.count <= 63 && scattered.ports == Array(stride(from: 8000, to: 8024, by: 2)))
    #expect(ReachablePorts(Set(1...65535)).ports == Array(1...2048))
  }

  @Test func `a range that is malformed names no port`() {
    #expect(read("9-1.-.x.70000..80") == [80])
  }
}
