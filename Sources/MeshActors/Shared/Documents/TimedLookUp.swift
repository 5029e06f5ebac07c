import HTTPClient
import Networking

/// Resolves a name; nil on timeout.
package func lookUpAddresses(of name: String, by lookUp: HTTPClient.LookUp, within limit: Duration) async -> [IPAddress]? {
  let (answers, sink) = AsyncStream<[IPAddress]>.makeStream()
  let timer = Task {
    try? await Task.sleep(for: limit)
    sink.finish()
  }
  defer { timer.cancel() }
  lookUp(name) { sink.yield($0) }
  for await answer in answers { return answer }
  return nil
}
