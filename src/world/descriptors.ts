// Gets storage through a shortage of file descriptors. A store stops at its first disk failure, so a shortage must not become one.
import { closeSync, openSync } from 'node:fs'
import { devNull } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDescriptorShortage } from '../core/base/descriptor-shortage.ts'

const retryMs = 100
/** Five minutes. */
const maxRetries = 3_000
const maxSpares = 4
/** A LevelDB write may start a log, a table and a compaction. */
const headroom = 8

/** Shared by all stores, as the limit is. */
const spares: number[] = []

/** Repeats `call` while it finds no free descriptor. `onWait` hears the first failure. */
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

/** For work that cannot be repeated: throws unless it would find descriptors now. */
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

/** For a synchronous read, which cannot wait. */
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
    // The next call takes the rest.
  }
}

function take(held: number[], count: number): void {
  while (held.length < count) held.push(openSync(devNull, 'r'))
}

function release(held: number[]): void {
  for (const descriptor of held.splice(0)) closeSync(descriptor)
}
