#include <math.h>

// Swift's static libraries call hypotf, whose default version needs glibc 2.35. In double precision the squares cannot overflow.
__attribute__((visibility("hidden"))) float hypotf(float x, float y) {
  if (isinf(x) || isinf(y)) return INFINITY;
  return (float)sqrt((double)x * x + (double)y * y);
}
