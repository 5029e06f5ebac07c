// The linker alone uses this target. SwiftPM asks for a header.
