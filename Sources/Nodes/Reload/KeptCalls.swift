import Cluster
import FoundationEssentials
import Proxy
import Telemetry

/// Passes the recorded calls to the successor process at a reload. After a full stop, recording starts afresh.
struct KeptCalls {
  let proxy: ProxyRuntime
  let storage: NodeStorage

  func save() async {
    let report = await proxy.recordedCalls()
    storage.set(StoredFact.recordedCalls, report.isOff ? nil : (try? JSONEncoder().encode(report)).map { Array($0) })
  }

  func restore(isResuming: Bool) {
    guard let bytes = try? storage.value(StoredFact.recordedCalls) else { return }
    guard isResuming else { return storage.set(StoredFact.recordedCalls, nil) }
    if let report = try? JSONDecoder().decode(CallReport.self, from: Data(bytes)) { proxy.continueRecord(of: report) }
  }
}
