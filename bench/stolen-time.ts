import { existsSync, readFileSync } from 'node:fs'

const readStat = (): string => (existsSync('/proc/stat') ? readFileSync('/proc/stat', 'latin1') : '')

/** Returns a function that gives the share of all processor time since now that the host of a virtual machine gave to others. 0 without /proc. */
export function watchStolenTime(read = readStat): () => number {
  // The eighth number is the steal time; the seven before it are the rest.
  const ticks = (): number[] => read().split(/\s+/, 9).slice(1).map(Number)
  const before = ticks()
  return () => {
    const grown = ticks().map((now, i) => now - (before[i] ?? 0))
    return (
      (grown[7] ?? 0) /
      Math.max(
        1,
        grown.reduce((sum, each) => sum + each, 0),
      )
    )
  }
}
