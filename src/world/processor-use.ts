import { cpus } from 'node:os'

/** Returns a function that measures the machine's CPU use since its last call, from 0 to 1. */
export function processorUse(): () => number {
  const read = () => {
    const all = cpus()
    const busyMs = all.reduce((sum, { times }) => sum + times.user + times.nice + times.sys + times.irq, 0)
    return { busyMs: busyMs / Math.max(1, all.length), atMs: performance.now() }
  }
  let last = read()
  return () => {
    const before = last
    last = read()
    return (last.busyMs - before.busyMs) / (last.atMs - before.atMs)
  }
}
