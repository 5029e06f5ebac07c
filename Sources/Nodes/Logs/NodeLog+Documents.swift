import MeshActors

extension NodeLog {
  func note(_ news: DocumentNews) {
    switch news {
    case .good(let text): info(text)
    case .bad(let text): warning(text)
    }
  }
}
