import Testing

@Suite struct IstioKeyTests {
  @Test func `the labels and annotations of Istio are read by an IstioKey`() {
    // These folders judge documents as Istio would, and give them no effect.
    let judging = ["/Analysis/", "/Migration/", "/SidecarAssumptions.swift"]
    for file in SourceTree.files where ["MeshObjects", "MeshCompiler"].contains(file.target) && file.has("istio.io/") {
      if judging.contains(where: { file.path.contains($0) }) { continue }
      for line in file.lines where line.contains("labels[\"") || line.contains("annotations[\"") {
        #expect(!line.contains("istio.io/"), "\(file.path): add the key to IstioKey, or apply reports it as unread")
      }
    }
  }
}
