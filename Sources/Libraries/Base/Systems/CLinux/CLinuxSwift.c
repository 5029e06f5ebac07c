#include "CLinux.h"

#include <string.h>

/// Swift's optimiser puts this, or a pointer to it, in the place of an asynchronous witness that it has removed.
extern const char swift_deletedAsyncMethodErrorTu[] __attribute__((weak));

/// By Swift's ABI, a witness table begins with its conformance, and that with a relative pointer to the protocol.
bool cl_has_deleted_witness(const void *const *table) {
  if (!swift_deletedAsyncMethodErrorTu) return false;
  const int32_t *conformance = table[0];
  const char *target = (const char *)conformance + (*conformance & ~1);
  const uint32_t *protocol = *conformance & 1 ? *(const uint32_t *const *)target : (const uint32_t *)target;
  uint32_t requirements = protocol[4];
  for (uint32_t index = 1; index <= requirements; index++) {
    if (!table[index]) continue;
    const void *pointee;
    memcpy(&pointee, table[index], sizeof pointee);
    if (table[index] == swift_deletedAsyncMethodErrorTu || pointee == swift_deletedAsyncMethodErrorTu) return true;
  }
  return false;
}
