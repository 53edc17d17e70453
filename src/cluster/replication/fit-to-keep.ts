/** Views may keep so many times their own bytes alive. */
const maxWaste = 4

export function isFitToKeep(views: readonly Uint8Array[]): boolean {
  let bytes = 0
  let heldBytes = 0
  let last: ArrayBufferLike | undefined
  for (const { buffer, byteLength } of views) {
    bytes += byteLength
    if (buffer !== last) heldBytes += buffer.byteLength
    last = buffer
  }
  return heldBytes <= maxWaste * bytes
}

/**
 * The same bytes, fit to stay in a log. A view keeps its whole buffer alive, and the log of a quiet group lasts for hours: each of its small entries would hold
 * a frame that was mostly for other groups. Such views are copied, all into one buffer.
 */
export function fitToKeep(views: Uint8Array[]): Uint8Array[] {
  if (isFitToKeep(views)) return views
  // Not from Node's pool, whose slabs are shared too.
  const own = Buffer.allocUnsafeSlow(views.reduce((bytes, { byteLength }) => bytes + byteLength, 0))
  let end = 0
  return views.map((view) => {
    const start = end
    own.set(view, start)
    end += view.byteLength
    return own.subarray(start, end)
  })
}
