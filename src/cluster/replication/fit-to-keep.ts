/** Views may keep buffers alive that are up to this many times their own size. */
const maxWaste = 4

/** Whether these views can stay in memory without pinning much larger buffers. */
export function isFitToKeep(views: readonly Uint8Array[]): boolean {
  let bytes = 0
  let heldBytes = 0
  let lastBuffer: ArrayBufferLike | undefined
  for (const { buffer, byteLength } of views) {
    bytes += byteLength
    if (buffer !== lastBuffer) heldBytes += buffer.byteLength
    lastBuffer = buffer
  }
  return heldBytes <= maxWaste * bytes
}

/**
 * Returns views that are safe to keep in a log, by copying them into one buffer if needed. A view keeps its whole
 * buffer alive, so each small entry of a quiet group could pin a large network frame for hours.
 */
export function fitToKeep(views: Uint8Array[]): Uint8Array[] {
  if (isFitToKeep(views)) return views
  // Avoid Node's buffer pool, whose slabs are shared too.
  const compact = Buffer.allocUnsafeSlow(views.reduce((bytes, { byteLength }) => bytes + byteLength, 0))
  let end = 0
  return views.map((view) => {
    const start = end
    compact.set(view, start)
    end += view.byteLength
    return compact.subarray(start, end)
  })
}
