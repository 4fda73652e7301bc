/* The settings of jemalloc, which it reads from this symbol. They are part of the binary, so that they apply however it is
 * built. In C, because Rust counts an exported symbol as unsafe code.
 *
 * Large buffers are given back at once, and shared between threads: they are payloads on their way to the disk. */
const char *_rjem_malloc_conf = "oversize_threshold:262144,dirty_decay_ms:1000";
