import NodeSetup
import Testing

@Suite struct MeshVersionTests {
  /// The newest data format of each version. Operators plan upgrades by it, so a line is never changed: add one.
  private static let newestFormats: KeyValuePairs<String, UInt16> = ["0.6.0": 7, "0.7.0": 7]

  @Test func `a new data format comes with a new version`() throws {
    let (version, format) = try #require(Self.newestFormats.last)
    #expect(MeshVersion.version == version, "add the version to the list, and to docs/upgrading.md")
    #expect(MeshVersion.dataFormats == 1...format, "raise MeshVersion.version")
    #expect(Set(Self.newestFormats.map(\.key)).count == Self.newestFormats.count)
  }
}
