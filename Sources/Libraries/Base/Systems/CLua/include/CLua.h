// LuaJIT, opened at run time. Lua raises errors by unwinding the stack, which must not pass Swift frames: hence this layer.
// Only strings cross it.
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#pragma clang assume_nonnull begin

typedef struct clua_state clua_state;
typedef struct {
  const void *_Nullable bytes;
  size_t count;
} clua_string;
typedef struct {
  const clua_string *_Nullable items;
  size_t count;
} clua_strings;

typedef struct {
  /// Bytes of one state, and of all states of the process.
  size_t memory, memory_of_all;
  /// Bytes of the C stack, which has to have room for the host below them.
  size_t stack;
  /// Of one call.
  int64_t instructions;
  /// The time between two questions whether a call may go on.
  int64_t slice_nanoseconds;
  /// CPU time in which a call executes no instructions to speak of.
  int64_t stall_nanoseconds;
} clua_limits;

/// Called by scripts. The results have to stay valid until it is called again.
typedef clua_strings (*clua_host)(void *context, clua_strings arguments);
/// Called after each slice of a call. It may leave the stack for a while; false ends the script.
typedef bool (*clua_may_go_on)(void *context);

/// Whether the library is there. Callers serialise their calls.
bool clua_load_library(void);

clua_state *_Nullable clua_new(clua_limits limits, clua_host host, clua_may_go_on may_go_on, void *context);
void clua_free(clua_state *state);
size_t clua_memory(const clua_state *state);

/// The first call takes a program, which gets the host function and returns a function; later calls call that function.
/// Returns NULL, or an error message that is valid until the next call. The thread needs a signal stack.
const char *_Nullable clua_call(clua_state *state, clua_strings arguments);

/// Whether an error of `clua_call` is that the script ran too long.
bool clua_is_overrun(const char *error);

#pragma clang assume_nonnull end
