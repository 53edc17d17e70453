// Version 0.1.0 pauses a queue with the key `paused`. In a sealed queue, `upgrade-paused` records that this key has taken effect.
import { deleteKey, putJson, readKeys, writtenAt } from '../../../core/block/key-operations.ts'
import type { KeyValue, Operation, WriteOptions } from '../../../core/contracts/store.ts'
import type { QueueKeys } from '../queue-keys.ts'
import type { QueueLink } from '../queue-link.ts'
import { isIntact } from './layout-state.ts'

export const pauseKeys = ({ prefix }: QueueKeys) => [`${prefix}paused`, `${prefix}upgrade-paused`] as const

export function isPausePending(paused: KeyValue | undefined, applied: KeyValue | undefined): boolean {
  return paused === undefined ? applied !== undefined : paused.modRevision > (applied?.modRevision ?? 0)
}

export function pauseWrites(keys: QueueKeys, isPaused: boolean): Operation[] {
  return pauseKeys(keys).map((key) => (isPaused ? putJson(key, true) : deleteKey(key)))
}

/** Applies the latest pause or resume of an old process to a sealed queue. */
export async function applyOldPause(link: QueueLink): Promise<void> {
  const { store, keys, queue } = link
  const read = [...pauseKeys(keys), `${keys.prefix}upgrade`]
  for (;;) {
    const found = await readKeys(store, read)
    const [paused, applied, seal] = found
    if (!isIntact(seal) || !isPausePending(paused, applied)) return
    const isPaused = paused !== undefined
    const compare = read.map((key, i) => writtenAt(key, found[i]?.modRevision ?? 0))
    await link.run({
      commands: [{ queue, type: 'configure', isPaused }],
      txn: { compare, then: pauseWrites(keys, isPaused) },
    })
  }
}

/** Pauses or resumes a queue in such a way that a process of any version can undo it. */
export async function setPaused(
  link: QueueLink,
  isPaused: boolean,
  options: WriteOptions = {},
): Promise<void> {
  const { store, keys, queue } = link
  const { signal, timeoutMs } = options
  const [seal] = await readKeys(store, [`${keys.prefix}upgrade`], { signal, timeoutMs })
  const txn =
    seal && isIntact(seal)
      ? { compare: [writtenAt(seal.key, seal.modRevision)], then: pauseWrites(keys, isPaused) }
      : undefined
  link.upgrades.forget(queue)
  const { refused } = await link.run({ commands: [{ queue, type: 'configure', isPaused }], txn }, options)
  if (refused !== undefined) await setPaused(link, isPaused, options)
}
