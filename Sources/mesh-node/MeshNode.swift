import Commands

@main
struct MeshNode {
  static func main() { Dispatcher.main(with: LinkedServer()) }
}
