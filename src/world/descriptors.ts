// Helps storage survive a shortage of file descriptors. A store stops at its first disk failure, so a shortage must
// not become one.
import { closeSync, openSync } from 'node:fs'
import { devNull } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDescriptorShortage } from '../core/base/descriptor-shortage.ts'

const retryMs = 100
/** These retries take five minutes. */
const maxRetries = 3_000
const maxSpares = 4
/** The descriptors that a LevelDB write may need, for a new log, a table and a compaction. */
const headroom = 8

/** Descriptors held in reserve. All stores share them, since the limit applies to the process. */
const spares: number[] = []

/** Retries `call` while it fails for lack of a descriptor. `onWait` receives the first such failure. */
export async function whenDescriptorsAllow<T>(
  call: () => T | Promise<T>,
  onWait?: (error: unknown) => void,
): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await call()
    } catch (error) {
      if (!isDescriptorShortage(error) || retries === maxRetries) throw error
      if (retries === 0) onWait?.(error)
    }
    await sleep(retryMs)
  }
}

/** Throws unless enough descriptors are free now. Call it before work that cannot be retried. */
export function assertHeadroom(): void {
  keepSpares()
  const taken: number[] = []
  try {
    take(taken, headroom)
  } catch (error) {
    if (isDescriptorShortage(error)) throw error
  } finally {
    release(taken)
  }
}

/** Frees the spare descriptors during a synchronous read, which cannot wait for others. */
export function withSpares<T>(read: () => T): T {
  release(spares)
  try {
    return read()
  } finally {
    keepSpares()
  }
}

export function keepSpares(): void {
  try {
    take(spares, maxSpares)
  } catch {
    // The next call takes the missing spares.
  }
}

function take(held: number[], count: number): void {
  while (held.length < count) held.push(openSync(devNull, 'r'))
}

function release(held: number[]): void {
  for (const descriptor of held.splice(0)) closeSync(descriptor)
}
