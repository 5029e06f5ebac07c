// Ends scripts at places where the hook that counts instructions never runs: within one call of the library, such as a pattern that
// backtracks, and at the end of the stack.
#pragma once
#include <setjmp.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/// One call of a script.
typedef struct {
  jmp_buf exit;
  /// The limit that was passed, or NULL.
  const char *volatile exceeded;
  /// The script may use no stack below this address.
  uintptr_t stack_floor;
} clua_run;

typedef struct {
  /// Set while the thread is in LuaJIT and may be taken out of it; NULL in the allocator and in the host.
  clua_run *volatile interruptible;
  /// CPU time that may pass without progress; 0 between calls.
  _Atomic int64_t stall_nanoseconds;
  _Atomic uint64_t progress;
} clua_thread;

/// - Parameter library_function: any of LuaJIT's.
bool clua_watchdog_start(void *library_function);
/// The calling thread, which is watched from now on; NULL without memory. It needs a signal stack.
clua_thread *clua_watched_thread(void);
_Noreturn void clua_abandon(clua_run *run, const char *limit);

extern const char CLUA_TIME_LIMIT[], CLUA_STACK_LIMIT[];
