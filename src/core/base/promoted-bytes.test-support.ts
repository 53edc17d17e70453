import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

export const payloadBytes = 32 * 1024

/** A new, flat text on the heap. */
export const payload = (): string => Buffer.alloc(payloadBytes, 'x').toString('latin1')

/**
 * The growth of the heap that young collections cannot undo: the least of three runs of `work`.
 * V8's background threads now and then add to one run, while a leak shows in each.
 */
export async function promotedBytes(work: () => unknown): Promise<number> {
  return Math.min(await promotedOnce(work), await promotedOnce(work), await promotedOnce(work))
}

/** All that exists before `work` is made old first. */
async function promotedOnce(work: () => unknown): Promise<number> {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as (options?: { type: 'minor' }) => void
  collect()
  collect()
  const before = process.memoryUsage().heapUsed
  await work()
  collect({ type: 'minor' })
  collect({ type: 'minor' })
  return process.memoryUsage().heapUsed - before
}
