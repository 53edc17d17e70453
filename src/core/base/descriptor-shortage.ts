/** Whether the error means that no file descriptor was free. That is temporary, and no fault of the file or peer. */
export function isDescriptorShortage(error: unknown, depth = 8): boolean {
  if (typeof error !== 'object' || error === null || depth === 0) return false
  const { code, cause } = error as { readonly code?: unknown; readonly cause?: unknown }
  return code === 'EMFILE' || code === 'ENFILE' || isDescriptorShortage(cause, depth - 1)
}
