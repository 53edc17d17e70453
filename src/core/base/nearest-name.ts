const maxComparedChars = 256

/** The name that `given` is most likely a misspelling of, if any is close enough. */
export function nearestName(given: string, names: Iterable<string>): string | undefined {
  if (given.length > maxComparedChars) return undefined
  let nearest: string | undefined
  let maxEdits = Math.min(3, Math.ceil(given.length / 4))
  for (const name of names) {
    if (name === given || Math.abs(name.length - given.length) > maxEdits) continue
    const edits = editDistance(given.toLowerCase(), name.toLowerCase())
    if (edits > maxEdits) continue
    nearest = name
    maxEdits = edits - 1
  }
  return nearest
}

/** Optimal string alignment distance: swapping two neighbours counts as one edit. */
function editDistance(a: string, b: string): number {
  const rows = [Array.from({ length: b.length + 1 }, (_, j) => j)]
  const at = (i: number, j: number): number => rows[i]?.[j] ?? Infinity
  for (let i = 1; i <= a.length; i++) {
    const row = [i]
    rows.push(row)
    for (let j = 1; j <= b.length; j++) {
      const replaced = at(i - 1, j - 1) + (a[i - 1] === b[j - 1] ? 0 : 1)
      const swapped = a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1] ? at(i - 2, j - 2) + 1 : Infinity
      row.push(Math.min(replaced, swapped, at(i - 1, j) + 1, at(i, j - 1) + 1))
    }
  }
  return at(a.length, b.length)
}
