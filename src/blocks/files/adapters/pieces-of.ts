/** Copies a stream into pieces of `pieceBytes`. The last may be shorter, and there is always at least one. */
export async function* piecesOf(
  chunks: AsyncIterable<Uint8Array>,
  pieceBytes: number,
): AsyncGenerator<{ readonly bytes: Buffer; readonly isLast: boolean }> {
  let piece = Buffer.alloc(0)
  let filled = 0
  for await (const chunk of chunks) {
    for (let rest = chunk; rest.byteLength > 0;) {
      if (filled === pieceBytes) {
        yield { bytes: piece, isLast: false }
        piece = Buffer.allocUnsafe(pieceBytes)
        filled = 0
      }
      const taken = rest.subarray(0, pieceBytes - filled)
      const needed = filled + taken.byteLength
      // The first piece grows as bytes arrive, so a small blob needs only a small buffer.
      if (needed > piece.byteLength)
        piece = Buffer.concat([piece], Math.min(pieceBytes, Math.max(needed, 4 * filled)))
      piece.set(taken, filled)
      filled = needed
      rest = rest.subarray(taken.byteLength)
    }
  }
  yield { bytes: piece.subarray(0, filled), isLast: true }
}
