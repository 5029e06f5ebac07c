/// Passes a class property to `body` without retain and release calls.
///
/// The compiler normally retains a class property around a call, because the callee might replace the property. It does not
/// retain an `inout` argument, to which the callee has exclusive access. So `body` must not access the property in any other
/// way, which rules out callbacks. Unoptimised builds check this.
@inlinable @inline(__always) public func lend<Value, Result>(_ value: inout Value, to body: (Value) -> Result) -> Result {
  body(value)
}

/// Like `lend`, for an optional property, where `if let` would retain the value.
@discardableResult
@inlinable @inline(__always) public func lend<Value, Result>(ifSet value: inout Value?, to body: (Value) -> Result) -> Result? {
  guard value != nil else { return nil }
  // swift-format-ignore: NeverForceUnwrap
  return lend(&value!, to: body)
}

extension Array {
  /// Passes an element to `body` without counting its references. The array keeps it alive, and cannot change during the call.
  @inlinable @inline(__always) public func lend<Result>(at index: Int, to body: (Element) -> Result) -> Result {
    precondition(indices.contains(index), "an index of the array")
    return unsafe withUnsafeBufferPointer { elements in
      // Nothing is written, so threads may share the array.
      unsafe Primitives.lend(&UnsafeMutablePointer(mutating: elements.baseAddress.unsafelyUnwrapped)[index], to: body)
    }
  }
}
