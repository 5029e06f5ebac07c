// The fortified longjmp refuses to change stacks.
#undef _FORTIFY_SOURCE
#define _GNU_SOURCE
#include "CLinuxFiber.h"

#include <setjmp.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

// Below the stack; a multiple of every page size.
enum { GUARD_BYTES = 64 << 10 };

struct cl_fiber {
  jmp_buf inside, outside;
  char *mapping;
  size_t mapped_bytes;
  void (*body)(void *);
  void *context;
};

// makecontext passes only integers.
static __thread cl_fiber *starting;

static void serve(void) {
  cl_fiber *fiber = starting;
  for (;;) {
    cl_fiber_suspend(fiber);
    fiber->body(fiber->context);
  }
}

// A context is set only once: that takes system calls for the signal mask, which _setjmp and _longjmp leave alone.
static void start(cl_fiber *fiber) {
  ucontext_t first;
  getcontext(&first);
  first.uc_stack = (stack_t){.ss_sp = fiber->mapping + GUARD_BYTES, .ss_size = fiber->mapped_bytes - GUARD_BYTES};
  first.uc_link = NULL;
  makecontext(&first, serve, 0);
  starting = fiber;
  if (!_setjmp(fiber->outside)) setcontext(&first);
}

cl_fiber *cl_fiber_new(size_t stack_bytes, void (*body)(void *), void *context) {
  cl_fiber *fiber = malloc(sizeof *fiber);
  if (!fiber) return NULL;
  *fiber = (cl_fiber){.mapped_bytes = stack_bytes + GUARD_BYTES, .body = body, .context = context};
  fiber->mapping = mmap(NULL, fiber->mapped_bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK | MAP_NORESERVE, -1, 0);
  if (fiber->mapping == MAP_FAILED || mprotect(fiber->mapping + GUARD_BYTES, stack_bytes, PROT_READ | PROT_WRITE)) {
    cl_fiber_free(fiber);
    return NULL;
  }
  start(fiber);
  return fiber;
}

void cl_fiber_free(cl_fiber *fiber) {
  if (fiber->mapping != MAP_FAILED) munmap(fiber->mapping, fiber->mapped_bytes);
  free(fiber);
}

void cl_fiber_resume(cl_fiber *fiber) {
  if (!_setjmp(fiber->outside)) _longjmp(fiber->inside, 1);
}

void cl_fiber_suspend(cl_fiber *fiber) {
  if (!_setjmp(fiber->inside)) _longjmp(fiber->outside, 1);
}
