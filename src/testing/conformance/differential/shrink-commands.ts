/** Drops halves, quarters and so on of the list while `fails` still holds, for at most `maxAttempts` calls. */
export async function shrinkCommands<T>(
  commands: readonly T[],
  fails: (shorter: readonly T[]) => Promise<boolean>,
  maxAttempts: number,
): Promise<readonly T[]> {
  const half = (size: number): number => Math.max(1, Math.floor(size / 2))
  let kept = commands
  let attempts = 0
  for (let size = half(kept.length); ; size = half(size)) {
    const before = kept.length
    for (let start = 0; start < kept.length && attempts < maxAttempts;) {
      const shorter = [...kept.slice(0, start), ...kept.slice(start + size)]
      attempts++
      if (await fails(shorter)) kept = shorter
      else start += size
    }
    if (attempts >= maxAttempts || (size === 1 && kept.length === before)) return kept
  }
}
