import MeshActors

extension NodeLog {
  func note(_ news: Notice) {
    switch news {
    case .good(let text): info(text)
    case .bad(let text): warning(text)
    }
  }
}
