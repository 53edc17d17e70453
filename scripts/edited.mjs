/** `code` with each range from `start` to `end` replaced by its `text`. The ranges must not overlap. */
export function edited(code, edits) {
  const sorted = edits.toSorted((a, b) => a.start - b.start)
  const pieces = sorted.map(({ start, text }, i) => code.slice(sorted[i - 1]?.end ?? 0, start) + text)
  return pieces.join('') + code.slice(sorted.at(-1)?.end ?? 0)
}
