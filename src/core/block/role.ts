import type { ByteString } from '../base/bytes.ts'
import { loopFailed } from '../contracts/background-failure.ts'
import { isAlthingError } from '../contracts/errors.ts'
import type { LeaseId, Store } from '../contracts/store.ts'
import { pause } from '../contracts/waiting.ts'
import { ExclusiveHold } from './exclusive-hold.ts'
import type { LeaseParts } from './store-parts.ts'

/** A task that one process at a time performs for a block, such as scheduling. Processes compete for its key. */
export interface Role extends LeaseParts {
  readonly ttlMs: number
  readonly key: ByteString
  /** The name in errors and logs, such as `the role of the scheduler`. */
  readonly what: string
}

/** The work to do while holding the role. When it settles, the role is released, and late fenced writes fail. */
type Term = (hold: ExclusiveHold, lease: LeaseId) => Promise<void>

const retryMs = 500

/** Takes the role whenever it is free, until the signal fires or the store is closed. Never rejects. */
export async function holdRole(role: Role, signal: AbortSignal, term: Term): Promise<void> {
  const { world, key, what } = role
  while (!signal.aborted) {
    try {
      await holdOnce(role, signal, term)
    } catch (error) {
      if (signal.aborted || isAlthingError(error, 'closed')) return
      await loopFailed(world, signal, `could not acquire or keep ${what}; retrying`, error, { key })
      await pause(world, retryMs * (0.5 + world.random.float()), signal)
    }
  }
}

async function holdOnce(role: Role, signal: AbortSignal, term: Term): Promise<void> {
  const { store, world, keeper, key, ttlMs, what } = role
  const lease = await keeper.keep(ttlMs, { signal })
  const reply = await store
    .txn({
      compare: [{ target: 'version', key, op: '=', value: 0 }],
      then: [{ op: 'put', key, value: new Uint8Array(), lease: lease.id }],
    })
    .catch(async (error: unknown) => {
      await lease.release().catch(() => {})
      throw error
    })
  if (!reply.succeeded) {
    lease.giveBack()
    await untilDeleted(store, key, reply.revision, signal)
    return
  }
  const hold = new ExclusiveHold({ store, world, keeper, fence: { key, token: reply.revision }, lease, what })
  try {
    await term(hold, lease.id)
  } finally {
    await hold.release().catch(() => {})
  }
}

async function untilDeleted(
  store: Store,
  key: ByteString,
  revision: number,
  signal: AbortSignal,
): Promise<void> {
  const watch = store.watch({ key, fromRevision: revision + 1, signal })
  for await (const batch of watch) {
    const isFree =
      batch.kind === 'resync'
        ? batch.kvs.length === 0
        : batch.kind === 'events' && batch.events.some(({ type }) => type === 'delete')
    if (isFree) return watch.close()
  }
}
