#include <sqlite3.h>

// Has each connection allocate its cached pages as it needs them, not twenty at once. Swift cannot call variadic functions.
static inline int csqlite_allocate_pages_singly(void) { return sqlite3_config(SQLITE_CONFIG_PAGECACHE, (void *)0, 0, 0); }
