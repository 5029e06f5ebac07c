/// Passes a property of a class to `body` without counting its references.
///
/// The compiler retains such a property around every call, which might replace it, but not an `inout` argument. So `body` must not
/// reach the property in another way, and that rules out callbacks. Unoptimised builds check this. In `body`, `$0?.f()` is free,
/// but `if let` counts.
@inline(__always) func lend<Value, Result>(_ value: inout Value, to body: (Value) -> Result) -> Result { body(value) }
