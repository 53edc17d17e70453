/** Whether this process or machine had no free file descriptor. That passes, and says nothing about the file or the peer. */
export function isDescriptorShortage(error: unknown, depth = 8): boolean {
  if (typeof error !== 'object' || error === null || depth === 0) return false
  const { code, cause } = error as { readonly code?: unknown; readonly cause?: unknown }
  return code === 'EMFILE' || code === 'ENFILE' || isDescriptorShortage(cause, depth - 1)
}
