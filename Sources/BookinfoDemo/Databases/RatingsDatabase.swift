/// The database from which version 2 of the ratings service reads its ratings.
protocol RatingsDatabase: Sendable {
  /// The first two ratings; 0 for one that is missing. A new connection each time.
  func firstTwoRatings() throws(RatingsDatabaseError) -> (first: JSON, second: JSON)
}

/// A database failure, with the response that Istio's Bookinfo gives and a reason for the log.
struct RatingsDatabaseError: Error, Hashable, Sendable {
  var status: Int
  var message: String
  var reason: String
}
