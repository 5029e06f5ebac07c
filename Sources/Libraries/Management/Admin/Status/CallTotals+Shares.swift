import Inspection

extension CallTotals {
  var retries: UInt64 { attempts - min(attempts, requests) }
  var failedPercent: Double { Self.percent(failures, of: attempts) }
  var clientErrorPercent: Double { Self.percent(rejections, of: requests) }

  private static func percent(_ part: UInt64, of whole: UInt64) -> Double {
    DashboardTable.short(min(100, 100 * Double(part) / Double(max(1, whole))))
  }
}
