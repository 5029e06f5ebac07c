import Primitives
import Testing

@Suite struct HeapTests {
  @Test(arguments: [0, 1, 2, 3, 100]) func `elements leave in order, however they came in`(count: Int) {
    var random = SeededGenerator(seed: 1)
    let numbers = (0..<count).map { _ in random.index(below: 30) }
    var heap = Heap(Array(numbers.prefix(count / 2)))
    for number in numbers.dropFirst(count / 2) { heap.insert(number) }
    for number in numbers.sorted() {
      #expect(heap.first == number)
      heap.removeFirst()
    }
    #expect(heap.first == nil)
  }
}
