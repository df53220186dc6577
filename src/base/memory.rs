//! Returns large buffers to the operating system.

/// Frees a buffer that may be large.
///
/// glibc gives a large buffer its own mapping, which returns to the system when it is freed. But
/// freeing such a mapping also makes glibc serve all later buffers up to that size from its heaps,
/// which rarely shrink. Shrinking the buffer first avoids that.
pub fn release<T>(mut buffer: Vec<T>) {
    buffer.clear();
    buffer.shrink_to(1);
    // Keep the optimiser from removing the reallocation.
    std::hint::black_box(buffer);
}
