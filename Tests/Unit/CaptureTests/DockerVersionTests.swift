import Testing

@testable import Capture

@Suite struct DockerVersionTests {
  @Test func `only Docker 28.0 to 29.2 is spoiled by a reload`() {
    let versions = [
      "26.1.5+dfsg1", "27.5.1", "28.0.0", "28.5.2+dfsg3", "29.2.1", "29.3.0-rc.1", "29.10.0", "30.0.0", "dev", "",
    ]
    #expect(versions.filter { DockerVersion($0).isSpoiledByReload } == ["28.0.0", "28.5.2+dfsg3", "29.2.1"])
  }
}
