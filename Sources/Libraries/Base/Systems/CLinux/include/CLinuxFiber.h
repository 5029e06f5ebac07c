// Fibers: functions on stacks of their own, which can be left and entered again. Swift cannot call what returns twice.
#pragma once
#include <stddef.h>

#pragma clang assume_nonnull begin

typedef struct cl_fiber cl_fiber;

/// NULL without memory. `body` runs each time the fiber is resumed while it is not within `body`.
cl_fiber *_Nullable cl_fiber_new(size_t stack_bytes, void (*body)(void *context), void *context);
void cl_fiber_free(cl_fiber *fiber);
/// Returns when `body` does, or suspends the fiber. Always on the thread that has made it.
void cl_fiber_resume(cl_fiber *fiber);
/// From within `body`.
void cl_fiber_suspend(cl_fiber *fiber);

#pragma clang assume_nonnull end
